/** Splits text that arrives in pieces into lines. */
export class LineBuffer {
  readonly #maxPartialLength: number;
  #partial = '';

  /** @param maxPartialLength The number of characters to keep of a line that has not ended. The rest is dropped. */
  constructor(maxPartialLength = Number.POSITIVE_INFINITY) {
    this.#maxPartialLength = maxPartialLength;
  }

  /** The text after the last line feed. */
  get partial(): string {
    return this.#partial;
  }

  /** Returns the lines that `text` completes, without their line feeds. */
  push(text: string): string[] {
    // Splitting only the new text keeps the work for a long line linear.
    const lines = text.split('\n');
    lines[0] = this.#partial + lines[0];
    this.#partial = (lines.pop() ?? '').slice(0, this.#maxPartialLength);
    return lines;
  }
}
