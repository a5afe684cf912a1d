// The value of `COPY --chmod`. Symbolic modes follow chmod(1) with a umask of 0.

/** One operation of a symbolic mode, such as `go-w`. */
interface ModeOperation {
  /** The bits of the classes before the operator. */
  readonly mask: number;
  readonly operator: string;
  readonly permissions: string;
}

/** A number replaces the whole mode. */
export type ModeChange = number | readonly ModeOperation[];

const CLAUSE = /^([ugoa]*)((?:[-+=](?:[ugo]|[rwxXst]*))+)$/;
const CLASS_BITS = { u: 0o4700, g: 0o2070, o: 0o1007, a: 0o7777 };

/** Parses an octal mode, or a symbolic one such as `u=rwX,go=rX`. Throws if it is neither. */
export function parseModeChange(text: string): ModeChange {
  if (/^0*[0-7]{1,4}$/.test(text)) return Number.parseInt(text, 8);
  return text.split(',').flatMap((clause) => {
    const [, classes, operations] = CLAUSE.exec(clause) ?? [];
    if (operations === undefined) throw new Error(`invalid mode ${text}: use a mode such as 755 or u+x`);
    const mask = combine(classes || 'a', CLASS_BITS);
    return operations
      .split(/(?=[-+=])/)
      .map((each) => ({ mask, operator: each.charAt(0), permissions: each.slice(1) }));
  });
}

/** Returns the new permission bits of a file. As in BuildKit and BSD, `X` refers to the original mode. */
export function applyModeChange(change: ModeChange, original: number, isDirectory: boolean): number {
  if (typeof change === 'number') return change;
  const X = isDirectory || (original & 0o111) !== 0 ? 0o111 : 0;
  return change.reduce((mode, { mask, operator, permissions }) => {
    const copyOf = (shift: number) => ((mode >> shift) & 0o7) * 0o111;
    const letters = { r: 0o444, w: 0o222, x: 0o111, X, s: 0o6000, t: 0o1000, u: copyOf(6), g: copyOf(3), o: copyOf(0) };
    const bits = combine(permissions, letters) & mask;
    if (operator === '-') return mode & ~bits;
    return (operator === '=' ? mode & ~mask : mode) | bits;
  }, original);
}

function combine(letters: string, bitsByLetter: Readonly<Record<string, number>>): number {
  return [...letters].reduce((bits, letter) => bits | (bitsByLetter[letter] ?? 0), 0);
}
