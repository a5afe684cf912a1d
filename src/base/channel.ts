/**
 * One end of a message channel between two threads, or between two components of one thread. Messages arrive in order
 * and must not be modified after posting.
 */
export interface Channel<Out, In> {
  post(message: Out): void;
  /** Sets the only listener. Messages that arrive earlier are queued until then. */
  listen(receive: (message: In) => void): void;
}

/**
 * Returns bytes that span their entire buffer, copying them if needed. Posting a view to another thread copies all of
 * its underlying buffer.
 */
export function withOwnBuffer(bytes: Uint8Array): Uint8Array {
  return bytes.byteLength === bytes.buffer.byteLength ? bytes : Uint8Array.prototype.slice.call(bytes);
}
