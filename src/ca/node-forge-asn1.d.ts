/**
 * Types for the ASN.1 module of node-forge. We load only this module: it adds 5 ms to the daemon's start, and the whole
 * library adds 60 ms. node-forge's own typings lack both this path and the options of `fromDer`.
 */
declare module 'node-forge/lib/asn1.js' {
  /** An ASN.1 value. `value` is a binary string if it is primitive, and a list if it is constructed. */
  export interface Asn1 {
    readonly tagClass: number
    readonly type: number
    readonly constructed: boolean
    readonly value: string | Asn1[]
  }
  interface Bytes {
    getBytes(): string
  }
  const asn1: {
    readonly Class: { readonly UNIVERSAL: number; readonly CONTEXT_SPECIFIC: number }
    readonly Type: {
      readonly BOOLEAN: number
      readonly INTEGER: number
      readonly BITSTRING: number
      readonly OCTETSTRING: number
      readonly NULL: number
      readonly OID: number
      readonly UTF8: number
      readonly SEQUENCE: number
      readonly SET: number
      readonly PRINTABLESTRING: number
      readonly UTCTIME: number
      readonly GENERALIZEDTIME: number
    }
    create(tagClass: number, type: number, constructed: boolean, value: string | Asn1[]): Asn1
    toDer(value: Asn1): Bytes
    fromDer(
      bytes: string,
      options: {
        readonly strict: boolean
        readonly parseAllBytes: boolean
        readonly decodeBitStrings: boolean
      },
    ): Asn1
    oidToDer(dotted: string): Bytes
    derToOid(bytes: string): string
  }
  export default asn1
}
