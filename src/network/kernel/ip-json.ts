/**
 * What `ip` or `bridge` lists in JSON; it writes nothing where there is nothing. In names of devices it leaves control characters as they are,
 * which JSON forbids, and a container may call its devices so: here they are spaces, which no name has.
 */
export function listed<T>(text: string): readonly T[] {
  // What a program of the operating system says of itself, as its version here writes it.
  return text === '' ? [] : (JSON.parse(text.replace(/\p{Cc}/gu, ' ')) as readonly T[]);
}
