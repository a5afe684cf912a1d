/** Compares the descriptions of two servers. Each line has a subject, a tab and a value. */

function propertiesOf(description: string): Map<string, string> {
  const lines = description.split('\n').filter((line) => line.includes('\t'));
  return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf('\t')), line.slice(line.lastIndexOf('\t') + 1)]));
}

/** Returns the first property of the old server that differs in the new one, or `undefined` if none does. */
export function findDifference(oldDescription: string, newDescription: string): string | undefined {
  const copied = propertiesOf(newDescription);
  for (const [subject, before] of propertiesOf(oldDescription)) {
    const after = copied.get(subject);
    if (after === before) continue;
    if (before === 'possible') return `${subject} would no longer be possible; check pg_hba.conf`;
    // Any other value may be the hash of a password.
    const isCount = /^\d+$/.test(before);
    return isCount
      ? `${subject} is ${before}, but ${after ?? 'unknown'} in the copy`
      : `${subject} differs in the copy`;
  }
  return undefined;
}
