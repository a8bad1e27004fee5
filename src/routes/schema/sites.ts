import { Type } from 'typebox'
import { certificateStates, siteFailures } from '../../model/sites.js'
import { flag, int64, text, type Spec } from '../../model/spec/schema.js'
import { idParams, operation } from './operation.js'
import { oneOf, optional, responseStruct, time } from './response.js'

export const SiteStateSchema = responseStruct(
  'SiteState',
  {
    url: text('The address of the route, such as `https://shop.example.org/api`.'),
    redirectTo: optional(text('For a name in `skep.http.redirect`: the host name to which it leads.')),
    tasks: int64('Number of tasks that get its requests.'),
    certificate: oneOf(certificateStates, 'The state of its certificate. `off`: the route uses plain HTTP.'),
    expiresAt: optional(time('When the certificate expires.')),
    cause: optional(
      oneOf(
        siteFailures,
        'What fails. `port`: a task does not listen on the port in its label. `auth`: the secret with the passwords is unusable. `dns`: the name does not lead to a proxy. `unreachable` and `refused` are about the certificate authority.',
      ),
    ),
    reason: optional(text('Why the route is not served, lacks a certificate, or gets no new one.')),
  },
  'A route of a service with the label `skep.http`.',
)

export type SiteResponse = Spec<typeof SiteStateSchema>

export const probeOperation = operation({
  tag: 'Skep',
  id: 'ServiceProbe',
  summary: 'Try a route of a site',
  description:
    'Has a few proxies send a GET request to a task that is meant to run. Any status but 502 and 504 counts as an answer, unless the task speaks another scheme than its route says. It needs neither DNS records nor a certificate.',
  params: idParams('service'),
  query: { url: Type.String({ description: '`url` of one of the `sites` of the service in the status.' }) },
  responses: {
    200: {
      description: 'The result.',
      schema: responseStruct(
        'SiteProbe',
        { reached: flag('A task has answered.'), reason: optional(text('Why none has.')) },
        'The result of a request through the proxies.',
      ),
    },
  },
  errors: [400, 404, 500, 503],
})
