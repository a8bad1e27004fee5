import { createPrivateKey, generateKeyPairSync, randomBytes, type KeyObject } from 'node:crypto'
import { isIPv4 } from 'node:net'
import { algorithmIdentifier, algorithmOfKey } from '../../../src/ca/algorithms.js'
import { extensionOids } from '../../../src/ca/certificate.js'
import {
  boolean,
  explicit,
  flagBits,
  fromDer,
  implicit,
  octetString,
  oid,
  sequence,
  time,
  toDer,
  unsignedInteger,
  type Asn1,
} from '../../../src/ca/der.js'
import { parseCertificate } from '../../../src/ca/index.js'
import { distinguishedName, signedDer } from '../../../src/ca/issue.js'
import { privateKeyPem, publicKeyDer } from '../../../src/ca/keys.js'
import { formatPem } from '../../../src/ca/pem.js'

const yearMs = 365 * 24 * 60 * 60 * 1000
const flags = { digitalSignature: 0, keyEncipherment: 2, certSign: 5, crlSign: 6 } as const

export interface Root {
  readonly certPem: string
  readonly keyPem: string
}

export interface CertificateWish {
  readonly subject: Parameters<typeof distinguishedName>[0]
  readonly publicKeyDer: Uint8Array
  readonly isCa?: boolean
  /** The number of intermediate CAs that may follow this one. Default: any number. */
  readonly maxPathLength?: number
  /** DNS names and IPv4 addresses. */
  readonly hosts?: readonly string[]
  readonly nowMs?: number
  readonly expiryMs?: number
}

/** Signs an X.509 certificate as a third-party CA would, without using Skep's own code for issuing certificates. */
export function signCertificate(wish: CertificateWish, root: Root | { readonly selfKey: KeyObject }): string {
  const { subject, isCa = false, hosts = [], nowMs = Date.now(), expiryMs = 10 * yearMs } = wish
  const key = 'selfKey' in root ? root.selfKey : createPrivateKey(root.keyPem)
  const name = distinguishedName(subject)
  const issuer = 'selfKey' in root ? name : fromDer(parseCertificate(root.certPem).subjectDer)
  const algorithm = algorithmOfKey(key)
  const usage = isCa ? [flags.certSign, flags.crlSign] : [flags.digitalSignature, flags.keyEncipherment]
  const names = hosts.map((host) =>
    isIPv4(host) ? implicit(7, Buffer.from(host.split('.').map(Number))) : implicit(2, Buffer.from(host)),
  )
  const pathLength = wish.maxPathLength === undefined ? [] : [unsignedInteger(Buffer.of(wish.maxPathLength))]
  const der = signedDer(algorithm, key, [
    explicit(0, unsignedInteger(Buffer.of(2))),
    unsignedInteger(Buffer.concat([Buffer.of(1), randomBytes(15)])),
    algorithmIdentifier(algorithm),
    issuer,
    sequence(time(nowMs - 60_000), time(nowMs + expiryMs)),
    name,
    fromDer(wish.publicKeyDer),
    explicit(
      3,
      sequence(
        extension(extensionOids.keyUsage, flagBits(...usage)),
        extension(extensionOids.basicConstraints, isCa ? sequence(boolean(true), ...pathLength) : sequence()),
        ...(names.length > 0 ? [extension(extensionOids.subjectAltName, sequence(...names))] : []),
      ),
    ),
  ])
  return formatPem('CERTIFICATE', der)
}

/**
 * Creates a root CA like those that users supply: with a custom name, and without a key identifier.
 * @param keyPem default: a new key.
 */
export function newImportedRoot(
  kind: 'rsa' | 'ec' = 'ec',
  wish: Partial<Omit<CertificateWish, 'publicKeyDer'>> = {},
  keyPem?: string,
): Root {
  const key = keyPem === undefined ? newKey(kind) : createPrivateKey(keyPem)
  const subject = { commonName: `our ${kind} root`, organization: 'Example' }
  const certPem = signCertificate(
    { subject, isCa: true, ...wish, publicKeyDer: publicKeyDer(key) },
    { selfKey: key },
  )
  return { certPem, keyPem: privateKeyPem(key) }
}

/** A web server's certificate that `issuer` has signed, followed by its key. */
export function newServerPem(
  issuer: Root,
  hosts: readonly string[],
  wish: Partial<CertificateWish> = {},
): string {
  const key = newKey('ec')
  return (
    signCertificate({ subject: {}, hosts, ...wish, publicKeyDer: publicKeyDer(key) }, issuer) +
    privateKeyPem(key)
  )
}

/** A CA that `issuer` has signed. */
export function newIntermediate(issuer: Root, commonName: string): Root {
  const key = newKey('ec')
  const wish = { subject: { commonName }, isCa: true, publicKeyDer: publicKeyDer(key) }
  return { certPem: signCertificate(wish, issuer), keyPem: privateKeyPem(key) }
}

const privateKeyEncoding = { type: 'pkcs8', format: 'pem' } as const
const publicKeyEncoding = { type: 'spki', format: 'pem' } as const

/** Generates a key and round-trips it through PEM, as Skep does with its own keys through DER. */
function newKey(kind: 'rsa' | 'ec'): KeyObject {
  const [modulusLength, namedCurve] = [2048, 'P-384']
  const rsa = { modulusLength, privateKeyEncoding, publicKeyEncoding }
  const ec = { namedCurve, privateKeyEncoding, publicKeyEncoding }
  const { privateKey } = kind === 'rsa' ? generateKeyPairSync('rsa', rsa) : generateKeyPairSync('ec', ec)
  return createPrivateKey(privateKey)
}

function extension(dotted: string, value: Asn1): Asn1 {
  return sequence(oid(dotted), boolean(true), octetString(toDer(value)))
}
