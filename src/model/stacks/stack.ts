/** The label that Docker's CLI sets on every object of a stack. */
export const stackLabel = 'com.docker.stack.namespace'
/** The service label that holds the image name from the Compose file, without the digest. */
export const stackImageLabel = 'com.docker.stack.image'

interface Labelled {
  readonly spec: { readonly Labels?: Readonly<Record<string, string>> }
}

/** The name of the stack that an object belongs to. */
export function getStackName({ spec }: Labelled): string | undefined {
  return spec.Labels?.[stackLabel]
}

/** Returns the filters with which Docker's lists select the objects of a stack. */
export function buildStackFilter(stack: string): { readonly label: readonly string[] } {
  return { label: [`${stackLabel}=${stack}`] }
}

/** The name of a stack's config or secret may end with this many digits of a hash of its data. */
export const hashLength = 8
const longestName = 64

/** Returns the part of a hashed name before the hash, such as `shop_config.`. Truncates `base` to make the name fit. */
export function getHashedNamePrefix(base: string): string {
  return `${base.slice(0, longestName - hashLength - 1)}.`
}

/** Whether the name of a config or secret is `base`, with or without a hash at its end. */
export function isVersionOf(name: string, base = ''): boolean {
  const start = getHashedNamePrefix(base)
  return name === base || (name.startsWith(start) && name.length === start.length + hashLength)
}
