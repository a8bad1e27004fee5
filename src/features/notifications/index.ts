import type { Feature } from '../feature.js'

/** Sends a message to chats, mailboxes and webhooks when a problem begins or ends. */
export const notifications: Feature = {
  manager: async () => (await import('./manager/index.js')).notificationsOnManager,
  routes: async () => (await import('./routes.js')).notifyRoute,
  commands: {
    notify: async () => (await import('./cli/command.js')).notifyCommand,
  },
}
