import { certificateStates, siteFailures } from '../../model/sites.js'
import { int64, text, type Spec } from '../../model/spec/schema.js'
import { oneOf, optional, responseStruct, time } from './response.js'

export const SiteStateSchema = responseStruct(
  'SiteState',
  {
    url: text('The address of the route, such as `https://shop.example.org/api`.'),
    tasks: int64('Number of tasks that get its requests.'),
    certificate: oneOf(certificateStates, 'The state of its certificate. `off`: the route uses plain HTTP.'),
    expiresAt: optional(time('When the certificate expires.')),
    cause: optional(
      oneOf(
        siteFailures,
        'What fails. `port`: a task does not listen on the port in its label. `dns`: the name does not lead to a proxy. `unreachable` and `refused` are about the certificate authority.',
      ),
    ),
    reason: optional(text('Why the route is not served, lacks a certificate, or gets no new one.')),
  },
  'A route of a service with the label `skep.http`.',
)

export type SiteResponse = Spec<typeof SiteStateSchema>
