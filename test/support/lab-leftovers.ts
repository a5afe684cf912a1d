import { existsSync } from 'node:fs';
import { expect } from 'vitest';
import { run } from './command.ts';
import { waitForNoLeftovers } from './leftovers.ts';

/** Asserts that no process, mount, cgroup, namespace, link, nftables table or file of a lab remains. */
export async function expectNoLabLeftovers(markers: readonly string[]): Promise<void> {
  await waitForNoLeftovers(markers);
  const links = (await run('ip', ['-oneline', 'link'])).stdout;
  const tables = (await run('nft', ['list', 'tables'])).stdout;
  for (const marker of markers) {
    expect(`${links}\n${tables}`).not.toContain(marker);
    if (marker.startsWith('/')) expect(existsSync(marker)).toBe(false);
  }
}
