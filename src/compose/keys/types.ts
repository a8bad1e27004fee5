// The static types of the table's long forms.
import type { Spec } from '../../model/spec/schema.js'
import type { network } from './networks.js'
import type { service } from './service.js'
import type { secret, volume } from './storage.js'

export type Named<T> = Readonly<Record<string, T>>
export type Environment = Named<string>

/** A loaded project, as `docker compose config` shows it: all keys have their long form, and defaults are filled in. */
export interface ComposeModel {
  readonly name: string
  readonly services: Named<ServiceModel>
  readonly networks: Named<NetworkModel>
  readonly volumes: Named<VolumeModel>
  readonly configs: Named<SourceModel>
  readonly secrets: Named<SourceModel>
  /** It stays in the model so that only a deployment refuses it, and `skep down` does not. */
  readonly jobs?: Named<unknown>
}

export type ServiceModel = Spec<typeof service>
export type NetworkModel = Spec<typeof network>
export type VolumeModel = Spec<typeof volume>
/** A secret or a config. The loader copies the value of the variable in `environment` to `content`. */
export type SourceModel = Spec<typeof secret>

type Field<T, K extends keyof T> = NonNullable<T[K]>

export type BuildModel = Field<ServiceModel, 'build'>
export type HealthCheckModel = Field<ServiceModel, 'healthcheck'>
export type PortModel = Field<ServiceModel, 'ports'>[number]
export type FileReferenceModel = Field<ServiceModel, 'secrets'>[number]
export type MountModel = Field<ServiceModel, 'volumes'>[number]
export type ComposeDeviceRequest = Field<ServiceModel, 'gpus'>[number]
/** An entry of `pre_start`. Those of `post_start` and `pre_stop` have some of its keys. */
export type HookModel = Field<ServiceModel, 'pre_start'>[number]

export type DeployModel = Field<ServiceModel, 'deploy'>
export type UpdateModel = Field<DeployModel, 'update_config'>
type Resources = Field<DeployModel, 'resources'>
export type ResourcesModel = Field<Resources, 'limits'> & Field<Resources, 'reservations'>
