/** One end of a way between two threads, or two parts of one. Messages arrive in order, and are not changed after they were posted. */
export interface Line<Out, In> {
  post(message: Out): void;
  /** One listener; what came before it waits for it. */
  listen(receive: (message: In) => void): void;
}

/** Bytes as they may cross a thread: these are copied with all of the buffer that they stand in. */
export function alone(bytes: Uint8Array): Uint8Array {
  return bytes.byteLength === bytes.buffer.byteLength ? bytes : Uint8Array.prototype.slice.call(bytes);
}
