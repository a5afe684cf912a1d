/** Docker's default sequence: Ctrl-P, Ctrl-Q. */
const DEFAULT_KEYS = 'ctrl-p,ctrl-q';
const DELETE = 0x7f;
/** A control key sends the low five bits of its character. */
const CONTROL_MASK = 0x1f;

/**
 * Parses a Docker detach key sequence into the bytes that a terminal sends for it. Returns `undefined` if it is invalid.
 *
 * @param text A comma-separated list of ASCII characters, `DEL`, or `ctrl-` followed by a letter or one of
 *   `@ [ \ ] ^ _`. An empty string selects the default sequence.
 */
export function parseDetachKeys(text: string): Uint8Array | undefined {
  const bytes = (text || DEFAULT_KEYS).split(',').map(parseKey);
  return bytes.every((byte) => byte !== undefined) ? Uint8Array.from(bytes) : undefined;
}

function parseKey(key: string): number | undefined {
  if (key === 'DEL') return DELETE;
  if (/^ctrl-[a-z@[\\\]^_]$/.test(key)) return key.charCodeAt(key.length - 1) & CONTROL_MASK;
  return Buffer.byteLength(key) === 1 ? key.charCodeAt(0) : undefined;
}

/** Finds the detach sequence in a terminal's input, even if it is split across chunks. */
export class DetachScanner {
  readonly #keys: Uint8Array;
  /** The end of the previous input, which is withheld because it may be the start of the sequence. */
  #withheld: Buffer = Buffer.alloc(0);

  constructor(keys: Uint8Array) {
    this.#keys = keys;
  }

  /** Returns the bytes to send to the process, and whether the sequence followed them. */
  scan(chunk: Uint8Array): { readonly input: Uint8Array; readonly isDetached: boolean } {
    const bytes = Buffer.concat([this.#withheld, chunk]);
    const found = bytes.indexOf(this.#keys);
    if (found >= 0) return { input: bytes.subarray(0, found), isDetached: true };
    let end = Math.max(0, bytes.length - this.#keys.length + 1);
    while (!bytes.subarray(end).equals(this.#keys.subarray(0, bytes.length - end))) end++;
    this.#withheld = bytes.subarray(end);
    return { input: bytes.subarray(0, end), isDetached: false };
  }
}
