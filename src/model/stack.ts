/** The label that Docker's CLI sets on every object of a stack. */
export const stackLabel = 'com.docker.stack.namespace'
/** The service label that holds the image name from the Compose file, without the digest. */
export const stackImageLabel = 'com.docker.stack.image'

interface Labelled {
  readonly spec: { readonly Labels?: Readonly<Record<string, string>> }
}

/** The name of the stack that an object belongs to. */
export function stackOf({ spec }: Labelled): string | undefined {
  return spec.Labels?.[stackLabel]
}
