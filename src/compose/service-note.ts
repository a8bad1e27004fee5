/** Tells the user how a deployment treats one service. */
export interface ServiceNote {
  readonly serviceName: string
  readonly text: string
}

export const noteText = ({ serviceName, text }: ServiceNote): string => `${serviceName}: ${text}`
