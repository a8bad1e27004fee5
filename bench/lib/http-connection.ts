import type { Duplex } from 'node:stream'
import { asError } from '../../src/env/as-error.js'

export interface HttpResponse {
  readonly status: number
  readonly bodyBytes: number
  /**
   * Empty for a successful response unless the caller asked for the body. Large lists are then only counted, not
   * copied.
   */
  readonly body: Buffer
}

type Expectation =
  | { readonly kind: 'head' }
  | { readonly kind: 'body'; left: number }
  /** The line with a chunk's length. The line break that ends the previous chunk comes before it. */
  | { readonly kind: 'chunk size' }
  | { readonly kind: 'chunk'; left: number }
  | { readonly kind: 'end of chunks' }

interface Call {
  readonly keepBody: boolean
  readonly resolve: (response: HttpResponse) => void
  readonly reject: (error: Error) => void
}

const lineEnd = Buffer.from('\r\n')
const headEnd = Buffer.from('\r\n\r\n')

/**
 * A minimal HTTP/1.1 client that sends one request at a time over one connection. It shares the CPU with the measured
 * daemon, and Node's own client needs as much time for a request as the daemon does.
 */
export class HttpConnection {
  readonly #stream: Duplex
  #call: Call | undefined
  #expected: Expectation = { kind: 'head' }
  #unread: Buffer = Buffer.alloc(0)
  #status = 0
  #body: Buffer[] = []
  #bodyBytes = 0

  constructor(stream: Duplex) {
    this.#stream = stream
    stream.on('data', (piece: Buffer) => this.#onData(piece))
    stream.on('error', (error) => this.#fail(error))
    stream.on('close', () => this.#fail(new Error('the daemon closed the connection')))
  }

  /**
   * Sends a request. Rejects if the connection breaks.
   * @param request the complete text of the request, with headers and body.
   */
  call(request: string, keepBody: boolean): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      if (this.#call !== undefined) throw new Error('a connection makes one call at a time')
      this.#call = { keepBody, resolve, reject }
      this.#stream.write(request)
    })
  }

  get isOpen(): boolean {
    return !this.#stream.destroyed
  }

  close(): void {
    this.#stream.destroy()
  }

  #onData(piece: Buffer): void {
    this.#unread = this.#unread.length === 0 ? piece : Buffer.concat([this.#unread, piece])
    try {
      while (this.#call !== undefined && this.#step());
    } catch (error) {
      this.#fail(asError(error))
      this.#stream.destroy()
    }
  }

  /**
   * Parses the next part of the response.
   * @returns true if the buffered bytes may allow another step.
   */
  #step(): boolean {
    const expected = this.#expected
    switch (expected.kind) {
      case 'head':
        return this.#readHead()
      case 'body':
        expected.left -= this.#take(expected.left)
        if (expected.left > 0) return false
        this.#finish()
        return false
      case 'chunk size':
        return this.#readChunkSize()
      case 'chunk':
        expected.left -= this.#take(expected.left)
        if (expected.left > 0) return false
        this.#expected = { kind: 'chunk size' }
        return true
      case 'end of chunks':
        if (this.#unread.length < lineEnd.length) return false
        this.#unread = this.#unread.subarray(lineEnd.length)
        this.#finish()
        return false
      default:
        return expected satisfies never
    }
  }

  #readHead(): boolean {
    const end = this.#unread.indexOf(headEnd)
    if (end === -1) return false
    const head = this.#unread.toString('latin1', 0, end)
    this.#unread = this.#unread.subarray(end + headEnd.length)
    this.#status = Number(/^HTTP\/1\.1 (\d{3})/.exec(head)?.[1])
    const length = /\r\ncontent-length: *(\d+)/i.exec(head)?.[1]
    if (/\r\ntransfer-encoding: *chunked/i.test(head)) this.#expected = { kind: 'chunk size' }
    else if (length === undefined) throw new Error(`a response without a length: ${head}`)
    else this.#expected = { kind: 'body', left: Number(length) }
    return true
  }

  #readChunkSize(): boolean {
    const start = this.#bodyBytes === 0 ? 0 : lineEnd.length
    const end = this.#unread.indexOf(lineEnd, start)
    if (end === -1) return false
    const bytes = Number.parseInt(this.#unread.toString('latin1', start, end), 16)
    if (Number.isNaN(bytes)) throw new Error('a malformed chunk')
    this.#unread = this.#unread.subarray(end + lineEnd.length)
    this.#expected = bytes === 0 ? { kind: 'end of chunks' } : { kind: 'chunk', left: bytes }
    return true
  }

  /** Consumes up to `most` bytes of the body, and returns their number. */
  #take(most: number): number {
    const bytes = Math.min(most, this.#unread.length)
    if (this.#call?.keepBody === true || this.#status >= 300) this.#body.push(this.#unread.subarray(0, bytes))
    this.#unread = this.#unread.subarray(bytes)
    this.#bodyBytes += bytes
    return bytes
  }

  #finish(): void {
    const call = this.#call
    const response = { status: this.#status, bodyBytes: this.#bodyBytes, body: Buffer.concat(this.#body) }
    this.#call = undefined
    this.#expected = { kind: 'head' }
    this.#body = []
    this.#bodyBytes = 0
    call?.resolve(response)
  }

  #fail(error: Error): void {
    this.#call?.reject(error)
    this.#call = undefined
  }
}
