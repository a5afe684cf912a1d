import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { lackOfNetworks } from './relayed-networks.ts';

test('networks need root, and nft somewhere on the path', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-path-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = `/nowhere:${directory}`;
  expect(lackOfNetworks(0, path)).toBe('it has no nft');
  await writeFile(join(directory, 'nft'), '');
  expect(lackOfNetworks(0, path)).toBeUndefined();
  expect(lackOfNetworks(1000, path)).toBe('its daemon does not run as root');
});

test('that is the path by which its programs are started, whatever the daemon was given', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-path-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('PATH', directory);
  const before = lackOfNetworks(0);
  await writeFile(join(directory, 'nft'), '');
  expect(lackOfNetworks(0)).toBe(before);
});
