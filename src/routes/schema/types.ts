import type { RouteResponse } from './index.js'

/** The types of the API's responses. The routes, `skep` and the dashboard share them. */

export type NodeResponse = RouteResponse<'GET /nodes/{id}'>
export type ServiceResponse = RouteResponse<'GET /services/{id}'>
export type TaskResponse = RouteResponse<'GET /tasks/{id}'>
export type NetworkResponse = RouteResponse<'GET /networks'>[number]

export type SwarmState = RouteResponse<'GET /skep/v1/status'>
export type History = RouteResponse<'GET /skep/v1/services/{id}/history'>
export type SpecChange = PlannedChange['changes'][number]
export type DeploymentResponse = RouteResponse<'GET /skep/v1/deployments/{id}'>
export type StackHistory = RouteResponse<'GET /skep/v1/stacks/{id}/history'>
export type SpecsHistory = RouteResponse<'GET /skep/v1/stacks/{id}/specs'>
export type DeployPlan = RouteResponse<'POST /skep/v1/stacks/{id}/plan'>
export type PlannedChange = DeployPlan['changes'][number]
export type StartedRun = RouteResponse<'POST /skep/v1/services/{id}/run'>
export type Explanation = RouteResponse<'GET /skep/v1/tasks/{id}/explain'>
export type RebalanceResponse = RouteResponse<'POST /skep/v1/rebalance'>
export type Examination = RouteResponse<'GET /skep/v1/doctor'>
export type NetworkDiffResponse = RouteResponse<'GET /skep/v1/network/diff'>
