import type { FastifyReply } from 'fastify'

/** Detaches the response from Fastify and removes Skep's headers, so that the caller controls all of it. */
export function takeOver(reply: FastifyReply): void {
  reply.hijack()
  for (const name of reply.raw.getHeaderNames()) reply.raw.removeHeader(name)
}
