/** Orders strings by code unit, which does not depend on the locale. */
export function compareText(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** Orders an item for which a condition is true before one for which it is false. */
export function trueFirst(a: boolean, b: boolean): number {
  if (a === b) return 0;
  return a ? -1 : 1;
}
