/** The project's type definitions have no browser globals. */
declare const WebAssembly: { Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer } };

const WEBASSEMBLY_PAGE_BYTES = 64 * 1024;

/** Returns memory for direct I/O. That must start at a page boundary, which Node.js guarantees only for WebAssembly. */
export function allocateAligned(sizeBytes: number): Uint8Array {
  const pages = Math.ceil(sizeBytes / WEBASSEMBLY_PAGE_BYTES);
  return new Uint8Array(new WebAssembly.Memory({ initial: pages, maximum: pages }).buffer, 0, sizeBytes);
}
