import { paint, printable } from '../../shared/output.ts';
import type { Line } from './screen.ts';

/** Switches to the alternate screen, hides the cursor and disables wrapping, so that wide characters cannot shift the rows. */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l';
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l';

/** The full-screen mode of the process's terminal. It is left when the process exits, also after an uncaught error. */
export class Terminal {
  /** The rows on the screen, or `undefined` outside the full-screen mode. */
  #rows: readonly string[] | undefined;

  constructor(onResize: () => void) {
    process.on('exit', () => this.leave());
    process.stdout.on('resize', () => {
      this.#rows &&= [];
      onResize();
    });
  }

  /** A terminal that has not been given a size reports 0. */
  get size(): { readonly width: number; readonly height: number } {
    return { width: process.stdout.columns || 80, height: process.stdout.rows || 24 };
  }

  /** Enters the full-screen mode if necessary, and writes the rows that changed. Control characters are removed. */
  draw(lines: readonly Line[]): void {
    if (this.#rows === undefined) {
      process.stdin.setRawMode(true).resume();
      process.stdout.write(ENTER);
    }
    const { width, height } = this.size;
    const rows = lines.slice(0, height).map(({ text, style }) => {
      const clipped = [...printable(text)].slice(0, width).join('');
      return style === undefined ? clipped : paint(style, clipped.padEnd(width));
    });
    process.stdout.write(
      rows.map((row, at) => (row === this.#rows?.[at] ? '' : `\x1b[${at + 1}H\x1b[2K${row}`)).join(''),
    );
    this.#rows = rows;
  }

  /** Restores the screen and the input mode, and stops reading keys. */
  leave(): void {
    if (this.#rows === undefined) return;
    this.#rows = undefined;
    process.stdout.write(LEAVE);
    process.stdin.setRawMode(false).pause();
  }
}
