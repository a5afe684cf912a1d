import { existsSync } from 'node:fs';
import { expect } from 'vitest';
import { run } from './command.ts';
import { untilNoTrace } from './leftovers.ts';

/** Nothing names a lab any more: no process, mount, group, namespace, link, table or file. */
export async function expectNothingOf(marks: readonly string[]): Promise<void> {
  await untilNoTrace(marks);
  const links = (await run('ip', ['-oneline', 'link'])).stdout;
  const tables = (await run('nft', ['list', 'tables'])).stdout;
  for (const mark of marks) {
    expect(`${links}\n${tables}`).not.toContain(mark);
    if (mark.startsWith('/')) expect(existsSync(mark)).toBe(false);
  }
}
