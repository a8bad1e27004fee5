import { sign, type KeyObject } from 'node:crypto'
import type { Env } from '../env/env.js'
import { badRequest } from '../model/errors.js'
import { parseIp } from '../model/networks/ip.js'
import { algorithmIdentifier, algorithmOfKey, type SignatureAlgorithm } from './algorithms.js'
import {
  extensionOids,
  computeKeyId,
  nameOids,
  parseCertificate,
  type Certificate,
  type DistinguishedName,
} from './certificate.js'
import {
  bitString,
  boolean,
  children,
  explicit,
  flagBits,
  fromDer,
  implicit,
  isContext,
  octetString,
  oid,
  decodeOid,
  sequence,
  set,
  text,
  time,
  toDer,
  unsignedInteger,
  type Asn1,
} from './der.js'
import { caName, listDnsNames, organizationalUnit, type NodeIdentity } from './identity.js'
import { generateKey, parsePrivateKey, privateKeyPem, publicKeyDer } from './keys.js'
import { formatPem } from './pem.js'

const hourMs = 3_600_000
/** The lifetime of a root certificate: twenty years of 365 days, as in Docker. */
export const rootExpiryMs = 630_720_000_000
/** The default lifetime of a node certificate: ninety days, as in Docker. */
export const defaultNodeExpiryMs = 2160 * hourMs
/** Certificates are backdated, so that a node whose clock is slightly behind accepts them. */
const backdateMs = hourMs

const keyUsageFlag = { digitalSignature: 0, keyEncipherment: 2, certSign: 5, crlSign: 6 } as const
export const serverAuth = '1.3.6.1.5.5.7.3.1'
export const clientAuth = '1.3.6.1.5.5.7.3.2'

/** A root or intermediate CA certificate, together with its private key. */
export interface Signer {
  readonly certificate: Certificate
  readonly key: KeyObject
  readonly algorithm: SignatureAlgorithm
  /**
   * PEM appended to each issued certificate. During a root rotation, it is the new root, cross-signed by the old one.
   */
  readonly intermediatesPem: string
}

/**
 * @throws {SwarmError} InvalidArgument if the certificate or key is malformed or too weak, or if they do not match.
 * Behaviour: moby/swarmkit ca/certificates.go, NewRootCA.
 */
export function createSigner(certPem: string, keyPem: string, intermediatesPem = ''): Signer {
  const certificate = parseCertificate(certPem)
  const key = parsePrivateKey(keyPem)
  const algorithm = algorithmOfKey(key)
  if (!publicKeyDer(key).equals(certificate.publicKeyDer)) {
    throw badRequest('certificate key mismatch')
  }
  return { certificate, key, algorithm, intermediatesPem }
}

/**
 * Creates a self-signed P-256 root for a cluster. Returns the certificate and the unencrypted key in PEM.
 * @param options `servesTls` adds the key usage that a TLS server needs to present this certificate as its own. Without
 * it, OpenSSL refuses the certificate in TLS 1.2, even if verification is turned off.
 */
export function createRootCa(
  env: Env,
  options: { readonly expiryMs?: number; readonly commonName?: string; readonly servesTls?: boolean } = {},
): { readonly certPem: string; readonly keyPem: string } {
  const key = generateKey(env)
  const spki = publicKeyDer(key)
  const name = distinguishedName({ commonName: options.commonName ?? caName })
  const algorithm = algorithmOfKey(key)
  const der = signedDer(algorithm, key, [
    ...encodeBaseFields(
      env,
      algorithm,
      name,
      validity(env.nowMs(), options.expiryMs ?? rootExpiryMs),
      name,
      spki,
    ),
    extensions(
      keyUsage(
        keyUsageFlag.certSign,
        keyUsageFlag.crlSign,
        ...(options.servesTls ? [keyUsageFlag.digitalSignature] : []),
      ),
      extension(extensionOids.basicConstraints, true, sequence(boolean(true))),
      extension(extensionOids.subjectKeyIdentifier, false, octetString(computeKeyId(spki))),
    ),
  ])
  return { certPem: formatPem('CERTIFICATE', der), keyPem: privateKeyPem(key) }
}

export interface NodeCertificateRequest extends NodeIdentity {
  /** The SubjectPublicKeyInfo of the node's key, as `parseCsr` returns it. */
  readonly publicKeyDer: Uint8Array
  readonly expiryMs: number
  /** The node's current certificate. The new one gets a later start time, so managers can see which is newer. */
  readonly previous?: Pick<Certificate, 'notBeforeMs'>
}

/**
 * Issues a node certificate in Docker's format. Returns it in PEM, followed by the signer's intermediates. The node
 * supplies only the key: the subject and the names come from the store.
 * Behaviour: moby/swarmkit ca/certificates.go, ParseValidateAndSignCSR.
 */
export function issueNodeCertificate(env: Env, signer: Signer, request: NodeCertificateRequest): string {
  const { nodeId, role, clusterId, expiryMs, previous } = request
  const unit = organizationalUnit(role)
  const names = listDnsNames(request)
  const subject = distinguishedName({
    organization: clusterId,
    organizationalUnit: unit,
    commonName: nodeId,
  })
  const dates = validity(env.nowMs(), expiryMs, previous)
  return issueLeaf(
    env,
    signer,
    { subject, dates, names, uses: [serverAuth, clientAuth] },
    request.publicKeyDer,
  )
}

/**
 * Issues a certificate for the API, in PEM. With `names`, it is valid only for a server, and without them only for a
 * client. So a user cannot pose as a manager.
 */
export function issueApiCertificate(
  env: Env,
  signer: Signer,
  request: Pick<NodeCertificateRequest, 'publicKeyDer' | 'expiryMs'> & {
    readonly commonName: string
    /** Host names and IP addresses. */
    readonly names?: readonly string[]
  },
): string {
  const { commonName, names = [], expiryMs } = request
  const subject = distinguishedName({ commonName })
  const dates = validity(env.nowMs(), expiryMs)
  const uses = [names.length > 0 ? serverAuth : clientAuth]
  return issueLeaf(env, signer, { subject, dates, names, uses }, request.publicKeyDer)
}

interface Leaf {
  readonly subject: Asn1
  readonly dates: Asn1
  readonly names: readonly string[]
  readonly uses: readonly string[]
}

function issueLeaf(
  env: Env,
  signer: Signer,
  { subject, dates, names, uses }: Leaf,
  spki: Uint8Array,
): string {
  const issuer = fromDer(signer.certificate.subjectDer)
  const der = signedDer(signer.algorithm, signer.key, [
    ...encodeBaseFields(env, signer.algorithm, issuer, dates, subject, spki),
    extensions(
      keyUsage(keyUsageFlag.digitalSignature, keyUsageFlag.keyEncipherment),
      extension(extensionOids.extendedKeyUsage, false, sequence(...uses.map(oid))),
      extension(extensionOids.basicConstraints, true, sequence()),
      extension(extensionOids.subjectKeyIdentifier, false, octetString(computeKeyId(spki))),
      authorityKeyId(signer),
      ...(names.length > 0 ? [altNames(names)] : []),
    ),
  ])
  return formatPem('CERTIFICATE', der) + signer.intermediatesPem
}

/** Encodes the extension `subjectAltName`. */
export function altNames(names: readonly string[]): Asn1 {
  return extension(extensionOids.subjectAltName, false, sequence(...names.map(altName)))
}

/** Encodes a `dNSName` or an `iPAddress` of RFC 5280. */
function altName(name: string): Asn1 {
  const address = parseIp(name)
  if (address === undefined) return implicit(2, Buffer.from(name))
  return implicit(
    7,
    Buffer.from(address.value.toString(16).padStart(address.family === 4 ? 8 : 32, '0'), 'hex'),
  )
}

/**
 * Reissues `certificate` under `signer` with the same subject, key, dates and extensions, and returns it in PEM. During
 * a root rotation, this makes certificates from the new root valid under the old root too. Unlike Docker, we add the
 * authority key ID: both roots are named `swarm-ca`, so OpenSSL would otherwise treat the result as self-signed.
 * Behaviour: moby/swarmkit ca/certificates.go, CrossSignCACertificate.
 */
export function crossSign(signer: Signer, certificate: Certificate): string {
  const [version, serialNumber, , , dates, subject, key] = certificate.tbs
  if (!version || !isContext(version, 0) || !serialNumber || !dates || !subject || !key) {
    throw badRequest('only X.509 v3 certificates can be cross-signed')
  }
  const { authorityKeyIdentifier, subjectKeyIdentifier } = extensionOids
  const kept = certificate.extensions.filter((item) => {
    const dotted = decodeOid(children(item)[0])
    return dotted !== authorityKeyIdentifier && dotted !== subjectKeyIdentifier
  })
  const der = signedDer(signer.algorithm, signer.key, [
    version,
    serialNumber,
    algorithmIdentifier(signer.algorithm),
    fromDer(signer.certificate.subjectDer),
    dates,
    subject,
    key,
    extensions(...kept, subjectKeyId(certificate), authorityKeyId(signer)),
  ])
  return formatPem('CERTIFICATE', der)
}

/** Encodes an X.501 distinguished name with one attribute per RDN, in the order that Go uses: O, OU, CN. */
export function distinguishedName(fields: DistinguishedName): Asn1 {
  const order = ['organization', 'organizationalUnit', 'commonName'] as const
  return sequence(
    ...order.flatMap((field) => {
      const value = fields[field]
      return value === undefined ? [] : [set(sequence(oid(nameOids[field]), text(value)))]
    }),
  )
}

/** Signs `body` and encodes SEQUENCE { body, algorithm, signature }, the layout of certificates and requests. */
export function signedDer(algorithm: SignatureAlgorithm, key: KeyObject, body: readonly Asn1[]): Buffer {
  const signed = sequence(...body)
  const signature = sign(algorithm.hash, toDer(signed), key)
  return toDer(sequence(signed, algorithmIdentifier(algorithm), bitString(signature)))
}

/** Returns the fields of a TBSCertificate that come before the extensions. */
function encodeBaseFields(
  env: Env,
  algorithm: SignatureAlgorithm,
  issuer: Asn1,
  dates: Asn1,
  subject: Asn1,
  spki: Uint8Array,
): Asn1[] {
  const version3 = explicit(0, unsignedInteger(Buffer.of(2)))
  return [version3, serial(env), algorithmIdentifier(algorithm), issuer, dates, subject, fromDer(spki)]
}

/** Creates a random, positive serial number of 20 bytes, the maximum in RFC 5280. */
function serial(env: Env): Asn1 {
  const bytes = env.randomBytes(20)
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40
  return unsignedInteger(bytes)
}

/**
 * Encodes a certificate's validity period, in whole seconds. The start time is later than that of the `previous`
 * certificate, unless that would put it in the future.
 */
function validity(nowMs: number, expiryMs: number, previous?: Pick<Certificate, 'notBeforeMs'>): Asn1 {
  const afterPreviousMs = Math.min((previous?.notBeforeMs ?? 0) + 1000, nowMs)
  return sequence(time(Math.max(nowMs - backdateMs, afterPreviousMs)), time(nowMs + expiryMs))
}

/** A user-supplied root may lack a subject key ID. We then compute it, because issued certificates refer to it. */
function keyIdOfCertificate({ subjectKeyId: named, publicKeyDer: spki }: Certificate): Buffer {
  return named ?? computeKeyId(spki)
}

function subjectKeyId(certificate: Certificate): Asn1 {
  return extension(extensionOids.subjectKeyIdentifier, false, octetString(keyIdOfCertificate(certificate)))
}

function authorityKeyId({ certificate }: Signer): Asn1 {
  return extension(
    extensionOids.authorityKeyIdentifier,
    false,
    sequence(implicit(0, keyIdOfCertificate(certificate))),
  )
}

function keyUsage(...flags: readonly number[]): Asn1 {
  return extension(extensionOids.keyUsage, true, flagBits(...flags))
}

function extension(dotted: string, critical: boolean, value: Asn1): Asn1 {
  const wrapped = octetString(toDer(value))
  return critical ? sequence(oid(dotted), boolean(true), wrapped) : sequence(oid(dotted), wrapped)
}

function extensions(...items: readonly Asn1[]): Asn1 {
  return explicit(3, sequence(...items))
}
