import { type Constraint, editDistance } from '../../../model/index.ts';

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

/** Suggests a correction for the first invalid constraint key, which no node can satisfy. Swarm has no such hint. */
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

/** A key without a dot is a typo if it is this close to a valid key's last segment, and otherwise a label name. */
const MAX_TYPO_DISTANCE = 2;

/** Returns the valid key with the smallest edit distance. The last segment of `key` may be a label name. */
function nearest(key: string): string {
  if (!key.includes('.')) {
    const isTypo = (name: string) =>
      editDistance(key.toLowerCase(), name.slice(name.lastIndexOf('.') + 1)) <= MAX_TYPO_DISTANCE;
    return validKeys.find((name) => !name.endsWith('.') && isTypo(name)) ?? `node.labels.${key}`;
  }
  const label = key.slice(key.lastIndexOf('.') + 1);
  const candidates = validKeys.map((name) => (name.endsWith('.') ? name + (label === '' ? '<name>' : label) : name));
  const lowered = key.toLowerCase();
  const [best = validKeys[0]] = candidates.toSorted(
    (a, b) => editDistance(lowered, a.toLowerCase()) - editDistance(lowered, b.toLowerCase()),
  );
  return best;
}
