import { SwarmError } from '../model/errors.js'
import { isSignedBy, type Certificate } from './certificate.js'

const certSignFlag = 5
const maxChainLength = 8

export interface ChainOptions {
  readonly roots: readonly Certificate[]
  readonly intermediates?: readonly Certificate[]
  /** The time to check validity against, in Unix milliseconds. It applies to every certificate in the chain. */
  readonly nowMs: number
  /**
   * Skips the leaf's date check, so that a caller can recognize a certificate that has expired but is otherwise valid.
   */
  readonly allowExpiredLeaf?: boolean
}

/**
 * Finds a valid chain from `leaf` to one of `roots`.
 * @returns the chain, leaf first, root last.
 * @throws {SwarmError} Unauthenticated if the leaf is expired or untrusted.
 */
export function verifyChain(leaf: Certificate, options: ChainOptions): readonly Certificate[] {
  if (options.allowExpiredLeaf !== true) checkDates(leaf, options.nowMs)
  const chain = findChain([leaf], options)
  if (chain === undefined) {
    throw refusal('the certificate is not signed by the root of this cluster')
  }
  return chain
}

/** Searches depth first for a valid chain. Tries roots before intermediates, to keep the chain short. */
function findChain(chain: readonly Certificate[], options: ChainOptions): readonly Certificate[] | undefined {
  const last = chain.at(-1)
  if (last === undefined || chain.length > maxChainLength) return undefined
  const { roots, intermediates = [] } = options
  if (roots.some((root) => root.der.equals(last.der))) return chain
  const root = roots.find((candidate) => isValidIssuer(candidate, last, chain.length, options))
  if (root !== undefined) return [...chain, root]
  for (const candidate of intermediates) {
    if (chain.includes(candidate) || !isValidIssuer(candidate, last, chain.length, options)) continue
    const found = findChain([...chain, candidate], options)
    if (found !== undefined) return found
  }
  return undefined
}

/** Whether `issuer` signed `certificate` and was allowed to. `depth` is the number of certificates below `issuer`. */
function isValidIssuer(
  issuer: Certificate,
  certificate: Certificate,
  depth: number,
  options: ChainOptions,
): boolean {
  return (
    issuer.subjectDer.equals(certificate.issuerDer) &&
    issuer.isCa &&
    (issuer.keyUsage === undefined || issuer.keyUsage.has(certSignFlag)) &&
    (issuer.maxPathLength === undefined || depth - 1 <= issuer.maxPathLength) &&
    issuer.notBeforeMs <= options.nowMs &&
    options.nowMs <= issuer.notAfterMs &&
    isSignedBy(certificate, issuer.publicKey)
  )
}

function checkDates(certificate: Certificate, nowMs: number): void {
  if (nowMs < certificate.notBeforeMs) throw refusal('the certificate is not yet valid')
  if (nowMs > certificate.notAfterMs) throw refusal('the certificate has expired')
}

const refusal = (text: string) => new SwarmError('Unauthenticated', text)
