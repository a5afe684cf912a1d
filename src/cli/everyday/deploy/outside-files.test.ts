import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { readStack } from './project.ts';

let root: string;
beforeEach(() => {
  root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'ruche-outside-')));
  for (const directory of ['home', 'app']) fs.mkdirSync(join(root, directory));
  for (const file of ['home/key', 'app/own']) fs.writeFileSync(join(root, file), 'A=marker\n');
  fs.symlinkSync('../home/key', join(root, 'app/logo.png'));
  fs.symlinkSync('../home', join(root, 'app/assets'));
});
afterEach(() => fs.rmSync(root, { recursive: true }));

async function outsideFiles(service: object) {
  const file = join(root, 'app/compose.yaml');
  const payloads = { logo: { file: './logo.png' } };
  const services = { web: { image: 'web', ...service } };
  fs.writeFileSync(file, JSON.stringify({ services, secrets: payloads, configs: payloads }));
  return (await readStack({ name: 'shop', file: [file] })).outsideFiles;
}

test.for([
  { secrets: ['logo'] },
  { configs: ['logo'] },
  { env_file: '../home/key' },
  { volumes: ['./logo.png:/logo.png:ro'] },
  { volumes: ['./assets:/assets:ro'] },
  { volumes: ['./assets/key:/key:ro'] },
  { volumes: ['../home:/data'] },
  { build: './assets' },
  { build: { context: '.', dockerfile: 'logo.png' } },
  { build: { context: '.', secrets: ['logo'] } },
  { build: { context: '.', additional_contexts: { more: '../home' } } },
])('names the real path for %j', async (service) => {
  const message = expect.stringContaining(join(root, 'home'));
  expect(await outsideFiles(service)).toEqual([{ message, isInRepository: false }]);
});

test("ignores the project's own files, and recognizes those of its repository", async () => {
  expect(await outsideFiles({ build: '.', env_file: 'own' })).toEqual([]);
  fs.mkdirSync(join(root, '.git'));
  expect(await outsideFiles({ build: '..' })).toMatchObject([{ isInRepository: true }]);
});

function withCache(entry: string) {
  fs.mkdirSync(join(root, 'tmp'));
  vi.stubEnv('TMPDIR', join(root, 'tmp'));
  onTestFinished(() => void vi.unstubAllEnvs());
  return outsideFiles({ build: { context: '.', cache_to: [entry.replace('ROOT', root)] } });
}

test.for([
  'type=local,dest=ROOT/home/cache',
  'type=local,DEST=ROOT/home',
  'type=local,"dest=ROOT/home"',
  'type=local,dest=ROOT/app/assets/cache',
  'type=local,dest=ROOT/app/assets/../cache',
  'type=local,dest=ROOT/app',
])('rejects a build cache that could be written outside the project: %s', async (entry) => {
  await expect(withCache(entry)).rejects.toThrow('service web cannot write its build cache');
});

test.for([
  'type=local,dest=ROOT/app/.cache/web,mode=max',
  'type=local,dest=ROOT/tmp/cache',
  'type=registry,ref=example.com/web:cache',
])('accepts the build cache %s', async (entry) => {
  expect(await withCache(entry)).toEqual([]);
});
