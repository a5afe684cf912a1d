import { existsSync } from 'node:fs';
import { mkdtemp, rm, utimes } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { BuildCache } from './cache.ts';

const MB = 1_000_000;

async function openCache() {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-cache-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const temporary = () => mkdtemp(join(directory, 'work-'));
  const sizes = new Map<string, number>();
  const measured: string[] = [];
  const cache = new BuildCache(join(directory, 'cache'), async (path) => {
    measured.push(path);
    return sizes.get(path) ?? 0;
  });
  /** Uses a mount in a step. The step ends at once, unless the caller owns its cleanup. */
  async function fill(id: string, megabytes: number, running?: AsyncDisposableStack): Promise<string> {
    await using ended = new AsyncDisposableStack();
    const path = await cache.useMount(id, temporary, running ?? ended);
    sizes.set(path, megabytes * MB);
    return path;
  }
  const trim = async (megabytes: number) => cache.trim(megabytes * MB, await temporary());
  return { cache, fill, measured, temporary, trim };
}

test('evicts the least recently used entries', async () => {
  const { fill, trim } = await openCache();
  const paths = [await fill('a', 2), await fill('b', 2), await fill('c', 2)];
  for (const [index, path] of paths.entries()) await utimes(path, index + 1, index + 1);
  await fill('a', 2);
  expect(await trim(5)).toBe(true);
  expect(paths.map(existsSync)).toEqual([true, false, true]);
});

test('evicts an oversized mount only after its step, and spares the rest', async () => {
  const { cache, fill, trim } = await openCache();
  await cache.write('key', 'value');
  const running = new AsyncDisposableStack();
  const path = await fill('a', 9, running);
  await trim(5);
  expect(existsSync(path)).toBe(true);
  await running.disposeAsync();
  await trim(5);
  expect(existsSync(path)).toBe(false);
  expect(await cache.read('key')).toBe('value');
});

test('measures a mount again only after a step has used it', async () => {
  const { fill, trim, measured } = await openCache();
  const paths = [];
  for (const id of ['a', 'b', 'a']) {
    paths.push(await fill(id, 1));
    expect(await trim(5)).toBe(false);
  }
  expect(measured).toEqual(paths);
});

test('evicts a mount that cannot be measured, and spares the rest', async () => {
  const { fill, trim } = await openCache();
  const paths = [await fill('a', 1), await fill('b', -1)];
  await trim(5);
  expect(paths.map(existsSync)).toEqual([true, false]);
});

test('a full disk evicts everything except the mounts of running steps', async () => {
  const { cache, fill, temporary } = await openCache();
  await using running = new AsyncDisposableStack();
  const paths = [await fill('idle', 1), await fill('busy', 1, running)];
  await cache.write('step', 'result');
  expect(await cache.evictAll(temporary)).toBe(true);
  expect(paths.map(existsSync)).toEqual([false, true]);
  expect(await cache.read('step')).toBeUndefined();
  expect(await cache.evictAll(temporary)).toBe(false);
});
