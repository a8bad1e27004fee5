import { createHash, createPublicKey, type KeyObject } from 'node:crypto'
import { memoize } from '../env/memoize.js'
import { badRequest } from '../model/errors.js'
import type { TLSInfo } from '../model/spec/index.js'
import { algorithmByOid, verify, type SignatureAlgorithm } from './algorithms.js'
import {
  decodeBits,
  decodeBytes,
  children,
  fromDer,
  isBoolean,
  isContext,
  decodeOid,
  decodeText,
  decodeTime,
  toDer,
  type Asn1,
} from './der.js'
import { formatPem, parsePem } from './pem.js'

/** The subject fields that the cluster uses. If a field occurs more than once, the last value wins. */
export interface DistinguishedName {
  readonly commonName?: string
  readonly organization?: string
  readonly organizationalUnit?: string
}

export const nameOids = {
  commonName: '2.5.4.3',
  organization: '2.5.4.10',
  organizationalUnit: '2.5.4.11',
} as const

export const extensionOids = {
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyIdentifier: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
} as const

/** A parsed X.509 certificate. Parsing does not verify it: use `verifyChain` for that. */
export interface Certificate {
  readonly der: Buffer
  /** One PEM block with a final newline. */
  readonly pem: string
  readonly serialNumber: Buffer
  readonly subject: DistinguishedName
  readonly subjectDer: Buffer
  readonly issuerDer: Buffer
  /** Unix time in ms, rounded to whole seconds. */
  readonly notBeforeMs: number
  readonly notAfterMs: number
  /**
   * Decoded on first use, because that takes longer than parsing the rest of the certificate.
   * @throws {SwarmError} InvalidArgument if the key is malformed.
   */
  readonly publicKey: KeyObject
  /** The DER-encoded SubjectPublicKeyInfo. */
  readonly publicKeyDer: Buffer
  readonly subjectKeyId: Buffer | undefined
  /** True if the BasicConstraints extension has CA:TRUE. */
  readonly isCa: boolean
  readonly maxPathLength: number | undefined
  /**
   * The numbers of the bits set in the KeyUsage extension. Undefined if there is no such extension, which allows any
   * use.
   */
  readonly keyUsage: ReadonlySet<number> | undefined
  readonly dnsNames: readonly string[]
  /** All extensions, as raw ASN.1 values. */
  readonly extensions: readonly Asn1[]
  /** Undefined if the algorithm is unsupported (SHA-1, MD5, Ed25519, ...). */
  readonly signatureAlgorithm: SignatureAlgorithm | undefined
  readonly signatureAlgorithmOid: string
  readonly signature: Buffer
  /** The TBSCertificate: the bytes that the signature covers. */
  readonly tbsDer: Buffer
  /** The fields of the TBSCertificate, needed to cross-sign the certificate with another root. */
  readonly tbs: readonly Asn1[]
}

/** @throws {SwarmError} InvalidArgument if `der` is not an X.509 certificate. */
export function parseCertificateDer(der: Uint8Array): Certificate {
  try {
    return parse(Buffer.from(der))
  } catch (error) {
    throw badRequest('malformed certificate', error)
  }
}

type Chain = readonly [Certificate, ...Certificate[]]

/**
 * Parses all certificates of a PEM bundle in order, and skips other blocks. Results are cached, because every join
 * parses the cluster's root.
 * @throws {SwarmError} InvalidArgument if the bundle has no certificate, or a malformed one.
 */
export const parseCertificates = memoize((pem: string): Chain => {
  const [first, ...rest] = parsePem(pem)
    .filter((block) => block.label === 'CERTIFICATE')
    .map((block) => parseCertificateDer(block.der))
  if (first === undefined) throw badRequest('no certificate found in the PEM text')
  return [first, ...rest]
})

/**
 * Parses the first certificate of a PEM text, which is the leaf of a chain.
 * @throws {SwarmError} InvalidArgument if the text has no certificate, or a malformed one.
 */
export function parseCertificate(pem: string): Certificate {
  return parseCertificates(pem)[0]
}

/** Verifies the signature of `certificate` with the public key `issuerKey`. Does not check names or dates. */
export function isSignedBy(certificate: Certificate, issuerKey: KeyObject): boolean {
  const { signatureAlgorithm } = certificate
  return (
    signatureAlgorithm !== undefined &&
    verify(signatureAlgorithm, issuerKey, certificate.tbsDer, certificate.signature)
  )
}

export function isSelfSigned(certificate: Certificate): boolean {
  return (
    certificate.issuerDer.equals(certificate.subjectDer) && isSignedBy(certificate, certificate.publicKey)
  )
}

/**
 * Finds the issuer of the first certificate in `chainPem` among the intermediates and the roots. Falls back to the
 * first root if none of them signed it.
 */
export function findIssuer(chainPem: string, rootPem: string): Certificate {
  const [leaf, ...intermediates] = parseCertificates(chainPem)
  const roots = parseCertificates(rootPem)
  const signed = (issuer: Certificate) =>
    issuer.subjectDer.equals(leaf.issuerDer) && isSignedBy(leaf, issuer.publicKey)
  return [...intermediates, ...roots].find(signed) ?? roots[0]
}

/** Computes the subject key identifier: the SHA-1 of the public key's bits (RFC 5280 4.2.1.2, method 1). */
export function computeKeyId(publicKeyDer: Uint8Array): Buffer {
  const [, bits] = children(fromDer(publicKeyDer))
  return createHash('sha1').update(decodeBits(bits)).digest()
}

/**
 * Builds the `TLSInfo` of a node or cluster in Docker's format, with binary values in base64.
 * @param issuer the CA certificate that currently signs. During a root rotation, this is the new root.
 */
export function tlsInfo(trustRootPem: string, issuer: Certificate): Required<TLSInfo> {
  return {
    TrustRoot: trustRootPem,
    CertIssuerSubject: issuer.subjectDer.toString('base64'),
    CertIssuerPublicKey: issuer.publicKeyDer.toString('base64'),
  }
}

function parse(der: Buffer): Certificate {
  const whole = fromDer(der)
  // We re-encode the parsed fields below. That reproduces the signed bytes only if the input is strict DER.
  if (!toDer(whole).equals(der)) throw new Error('not in DER')
  const [tbs, algorithm, signature] = children(whole)
  const items = children(tbs)
  // The version is absent in X.509 v1.
  const fields = isContext(items[0], 0) ? items.slice(1) : items
  const [serialNumber, , issuer, validity, subject, publicKeyInfo] = fields
  const [notBefore, notAfter] = children(validity)
  if (tbs === undefined || issuer === undefined || subject === undefined || publicKeyInfo === undefined) {
    throw new Error('a field is missing')
  }
  const extensionItems = readExtensions(fields.slice(6))
  const extensions = parseExtensions(extensionItems)
  const publicKeyDer = toDer(publicKeyInfo)
  const signatureAlgorithmOid = decodeOid(children(algorithm)[0])
  const constraints = parseBasicConstraints(extensions.get(extensionOids.basicConstraints))
  const subjectKeyId = extensions.get(extensionOids.subjectKeyIdentifier)
  let publicKey: KeyObject | undefined
  return {
    der,
    pem: formatPem('CERTIFICATE', der),
    serialNumber: decodeBytes(serialNumber),
    subject: parseName(subject),
    subjectDer: toDer(subject),
    issuerDer: toDer(issuer),
    notBeforeMs: decodeTime(notBefore),
    notAfterMs: decodeTime(notAfter),
    get publicKey() {
      return (publicKey ??= readKey(publicKeyDer))
    },
    publicKeyDer,
    subjectKeyId: subjectKeyId && decodeBytes(subjectKeyId),
    ...constraints,
    keyUsage: parseFlags(extensions.get(extensionOids.keyUsage)),
    dnsNames: parseDnsNames(extensions.get(extensionOids.subjectAltName)),
    extensions: extensionItems,
    signatureAlgorithm: algorithmByOid(signatureAlgorithmOid),
    signatureAlgorithmOid,
    signature: decodeBits(signature),
    tbsDer: toDer(tbs),
    tbs: items,
  }
}

function readKey(der: Buffer): KeyObject {
  try {
    return createPublicKey({ key: der, format: 'der', type: 'spki' })
  } catch (error) {
    throw badRequest('malformed public key in a certificate', error)
  }
}

function parseName(name: Asn1): DistinguishedName {
  const found = new Map<string, string>()
  for (const relative of children(name)) {
    for (const pair of children(relative)) {
      const [type, value] = children(pair)
      found.set(decodeOid(type), decodeText(value))
    }
  }
  const present = Object.entries(nameOids).filter(([, dotted]) => found.has(dotted))
  return Object.fromEntries(present.map(([field, dotted]) => [field, found.get(dotted)]))
}

function readExtensions(tail: readonly Asn1[]): readonly Asn1[] {
  const wrapped = tail.find((item) => isContext(item, 3))
  return wrapped === undefined ? [] : children(children(wrapped)[0])
}

/** Returns the extension values, keyed by OID. */
function parseExtensions(items: readonly Asn1[]): Map<string, Asn1> {
  const found = new Map<string, Asn1>()
  for (const extension of items) {
    const parts = children(extension)
    // The value is the last item, because the `critical` flag before it is optional.
    found.set(decodeOid(parts[0]), fromDer(decodeBytes(parts.at(-1))))
  }
  return found
}

function parseBasicConstraints(value: Asn1 | undefined): Pick<Certificate, 'isCa' | 'maxPathLength'> {
  if (value === undefined) return { isCa: false, maxPathLength: undefined }
  const [first, second] = children(value)
  const isCa = isBoolean(first) && decodeBytes(first)[0] !== 0
  const length = isBoolean(first) ? second : first
  return { isCa, maxPathLength: length && decodeBytes(length).at(-1) }
}

function parseFlags(value: Asn1 | undefined): ReadonlySet<number> | undefined {
  if (value === undefined) return undefined
  const [, ...bytes] = decodeBytes(value)
  const flags = bytes.flatMap((byte, at) =>
    [0, 1, 2, 3, 4, 5, 6, 7].filter((bit) => byte & (0x80 >> bit)).map((bit) => at * 8 + bit),
  )
  return new Set(flags)
}

function parseDnsNames(value: Asn1 | undefined): readonly string[] {
  if (value === undefined) return []
  return children(value)
    .filter((name) => isContext(name, 2))
    .map(decodeText)
}
