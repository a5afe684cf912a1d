import { printable, terminalText } from '../../../shared/output.ts';

/** A build that takes longer than this prints its output, even if it turns out to be unchanged. */
const MAX_BUFFER_MS = 10_000;
const CLEAR_LINE = '\r\x1b[K';

type Screen = Pick<NodeJS.WriteStream, 'isTTY' | 'columns'> & { write(text: string): unknown };

/**
 * Buffers the output of one build until it is known to matter. Meanwhile, a terminal shows the latest line.
 * The owner must end it with `flush` or `replaceWith`.
 */
export class BuildLog {
  readonly #screen: Screen;
  readonly #timer = setTimeout(() => this.flush(), MAX_BUFFER_MS);
  #buffered: string[] | undefined = [];

  constructor(screen: Screen) {
    this.#screen = screen;
  }

  get isBuffering(): boolean {
    return this.#buffered !== undefined;
  }

  write(text: string): void {
    if (this.#buffered === undefined) {
      this.#screen.write(terminalText(text));
      return;
    }
    this.#buffered.push(text);
    const latest = text.trimEnd().split('\n').at(-1);
    if (this.#screen.isTTY && latest)
      this.#screen.write(CLEAR_LINE + printable(latest).slice(0, this.#screen.columns - 1));
  }

  /** Prints the buffered output. Later output is printed immediately. */
  flush(): void {
    if (this.#buffered === undefined) return;
    clearTimeout(this.#timer);
    this.#screen.write((this.#screen.isTTY ? CLEAR_LINE : '') + terminalText(this.#buffered.join('')));
    this.#buffered = undefined;
  }

  /** Prints one line instead of the buffered output. */
  replaceWith(line: string): void {
    this.#buffered = [`${line}\n`];
    this.flush();
  }
}
