import type { AnswerOf } from './index.js'

/** The types of the API's responses. The routes, `skep` and the dashboard share them. */

export type NodeResponse = AnswerOf<'GET /nodes/{id}'>
export type ServiceResponse = AnswerOf<'GET /services/{id}'>
export type TaskResponse = AnswerOf<'GET /tasks/{id}'>
export type NetworkResponse = AnswerOf<'GET /networks'>[number]

export type SwarmState = AnswerOf<'GET /skep/v1/status'>
export type History = AnswerOf<'GET /skep/v1/services/{id}/history'>
export type SpecChange = PlannedChange['changes'][number]
export type DeploymentResponse = AnswerOf<'GET /skep/v1/deployments/{id}'>
export type StackHistory = AnswerOf<'GET /skep/v1/stacks/{id}/history'>
export type SpecsHistory = AnswerOf<'GET /skep/v1/stacks/{id}/specs'>
export type DeployPlan = AnswerOf<'POST /skep/v1/stacks/{id}/plan'>
export type PlannedChange = DeployPlan['changes'][number]
export type StartedRun = AnswerOf<'POST /skep/v1/services/{id}/run'>
export type Explanation = AnswerOf<'GET /skep/v1/tasks/{id}/explain'>
export type RebalanceResponse = AnswerOf<'POST /skep/v1/rebalance'>
export type Examination = AnswerOf<'GET /skep/v1/doctor'>
export type NetworkDiffResponse = AnswerOf<'GET /skep/v1/network/diff'>
