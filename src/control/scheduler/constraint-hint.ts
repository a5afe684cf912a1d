import type { Constraint } from '../../model/index.ts';

/** The valid constraint keys. Those that end in a dot are followed by a label name. */
const validKeys = [
  'node.id',
  'node.hostname',
  'node.ip',
  'node.role',
  'node.platform.os',
  'node.platform.arch',
  'node.labels.',
  'engine.labels.',
] as const;

/**
 * Suggests a correction for the first constraint with an invalid key, which no node can satisfy. Swarm gives no such
 * hint.
 */
export function unknownKeyHint(constraints: readonly Constraint[]): string | undefined {
  for (const { key } of constraints) {
    const lowered = key.toLowerCase();
    if (validKeys.some((name) => (name.endsWith('.') ? isLabelKey(lowered, name) : lowered === name))) continue;
    return `constraint key '${key}' is unknown, did you mean '${nearest(key)}'?`;
  }
  return undefined;
}

function isLabelKey(key: string, prefix: string): boolean {
  return key.startsWith(prefix) && key.length > prefix.length;
}

/**
 * A key without a dot is treated as a typo if it is within this edit distance of the last segment of a valid key.
 * Otherwise it is assumed to be a label name.
 */
const MAX_TYPO_DISTANCE = 2;

/** Returns the valid key with the smallest edit distance. The last segment of `key` may be a label name. */
function nearest(key: string): string {
  if (!key.includes('.')) {
    const isTypo = (name: string) =>
      editDistance(key.toLowerCase(), name.slice(name.lastIndexOf('.') + 1)) <= MAX_TYPO_DISTANCE;
    return validKeys.find((name) => !name.endsWith('.') && isTypo(name)) ?? `node.labels.${key}`;
  }
  const lastDot = key.lastIndexOf('.');
  const label = lastDot < 0 ? '' : key.slice(lastDot + 1);
  const candidates = validKeys.map((name) => (name.endsWith('.') ? name + (label === '' ? '<name>' : label) : name));
  const lowered = key.toLowerCase();
  const [best = validKeys[0]] = candidates.toSorted(
    (a, b) => editDistance(lowered, a.toLowerCase()) - editDistance(lowered, b.toLowerCase()),
  );
  return best;
}

/** Returns the Levenshtein distance. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const substituted = (row[j - 1] ?? 0) + Number(a[i - 1] !== b[j - 1]);
      next.push(Math.min(substituted, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1));
    }
    row = next;
  }
  return row[b.length] ?? a.length;
}
