// Sends an email. Import this file only when there is one to send, because it loads Nodemailer.

import { createTransport } from 'nodemailer'
import { abortable } from '../../../env/abortable.js'
import type { Web } from '../../../env/web.js'
import type { Mailbox } from '../../../model/labels/notify.js'

/** Keeps out-of-office replies away. Source: RFC 3834. */
const headers = { 'Auto-Submitted': 'auto-generated' }

/** @throws {Error} unless the server accepts the email. The message may repeat the server's reply. */
export async function sendMail(
  web: Web,
  { host, port, tls, login, from, to }: Mailbox,
  { subject, text }: { readonly subject: string; readonly text: string },
  signal: AbortSignal,
): Promise<void> {
  // Nodemailer gets an open connection, so that the connection ends with this call, whatever the server does.
  const connection = await web.connect(host, port, signal)
  const transport = createTransport({
    connection,
    host,
    port,
    secure: tls === 'implicit',
    requireTLS: tls === 'required',
    ignoreTLS: tls === 'none',
    ...(login && { auth: { user: login.user, pass: login.password } }),
  })
  const sent = transport.sendMail({ from, to, subject, text, headers })
  await abortable(signal, sent).finally(() => connection.destroy())
}
