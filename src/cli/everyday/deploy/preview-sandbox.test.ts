// biome-ignore-all lint/suspicious/noTemplateCurlyInString: Compose substitutes these variables.
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type ProjectFlags, readStack } from './project.ts';

const MARKER = 'marker-of-the-caller';

let root: string;
let warnings: string;
const path = (name: string) => join(root, name);

beforeEach(() => {
  root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'ruche-sandbox-')));
  for (const directory of ['home', 'repo/.git', 'repo/app']) fs.mkdirSync(path(directory), { recursive: true });
  for (const file of ['home/key', 'repo/.git/token']) fs.writeFileSync(path(file), `A=${MARKER}\n`);
  fs.writeFileSync(path('home/compose.yaml'), `services: {web: {image: ${MARKER}}}`);
  fs.writeFileSync(path('repo/shared'), 'B=shared\n');
  fs.writeFileSync(path('repo/app/refers'), 'A=${CI_TOKEN}\nCI_TOKEN\n');
  fs.symlinkSync('../../home/key', path('repo/app/logo.png'));
  fs.symlinkSync('../../home', path('repo/app/assets'));
  vi.stubEnv('CI_TOKEN', MARKER);
  warnings = '';
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    warnings += text;
    return true;
  });
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

const preview = (flags: ProjectFlags = {}) =>
  readStack({ name: 'shop', file: [path('repo/app/compose.yaml')], preview: 'pr-1', ...flags });

/** Returns everything that the client would send or record, as text. */
async function sentFor(service: object, rest: object = {}, flags: ProjectFlags = {}): Promise<string> {
  const project = { services: { web: { image: 'web', ...service } }, ...rest };
  fs.writeFileSync(path('repo/app/compose.yaml'), JSON.stringify(project));
  const { stack, checkout } = await preview(flags);
  return JSON.stringify([stack, checkout.requestFields(false)], function (this: Record<string, unknown>, key, value) {
    const original = this[key];
    return original instanceof Uint8Array ? Buffer.from(original).toString() : value;
  });
}

const fromVariable = { token: { environment: 'CI_TOKEN' } };

test.for<[object, object?]>([
  [{ command: ['echo', '${CI_TOKEN}'] }],
  [{ environment: ['CI_TOKEN'] }],
  [{ env_file: 'refers' }],
  [{ build: { context: '.', args: ['CI_TOKEN'] } }],
  [{ secrets: ['token'] }, { secrets: fromVariable }],
  [{ configs: ['token'] }, { configs: { token: { content: 'a${CI_TOKEN}' } } }],
  [{ build: { context: '.', secrets: ['token'] } }, { secrets: fromVariable }],
])('a preview gets a variable of the caller only with --pass-env: %j', async ([service, rest]) => {
  expect(await sentFor(service, rest).catch(String)).not.toContain(MARKER);
  expect(await sentFor(service, rest, { passEnv: ['CI_TOKEN'] })).toContain(MARKER);
});

test('warns about a hidden variable, also if the project then fails to load', async () => {
  await expect(sentFor({ command: ['${CI_TOKEN:?}'] })).rejects.toThrow('CI_TOKEN');
  expect(warnings).toMatch(/does not get CI_TOKEN from your environment.*--pass-env/);
});

const logo = { logo: { file: './logo.png' } };

test.for<[object, object?]>([
  [{ secrets: ['logo'] }, { secrets: logo }],
  [{ configs: ['logo'] }, { configs: logo }],
  [{ env_file: '../../home/key' }],
  [{ env_file: '/proc/self/environ' }],
  [{ env_file: '../.git/token' }],
  [{ label_file: 'logo.png' }],
  [{ extends: { file: 'assets/compose.yaml', service: 'web' } }],
  [{}, { include: ['assets/compose.yaml'] }],
  [{ volumes: ['./logo.png:/logo.png:ro'] }],
  [{ volumes: ['./assets:/assets:ro'] }],
  [{ volumes: ['../.git:/git:ro'] }],
  [{ build: './assets' }],
  [{ build: { context: '.', dockerfile: 'logo.png' } }],
  [{ build: { context: '.', secrets: ['logo'] } }, { secrets: logo }],
  [{ build: { context: '.', additional_contexts: { more: '../../home' } } }],
])('a preview cannot use a file outside its checkout: %j %j', async ([service, rest]) => {
  await expect(sentFor(service, rest)).rejects.toThrow('a preview cannot use /');
});

test.for(['.env', 'compose.yaml'])('%s cannot be a link that leaves the checkout', async (name) => {
  await sentFor({});
  fs.rmSync(path(`repo/app/${name}`), { force: true });
  fs.symlinkSync('../../home/key', path(`repo/app/${name}`));
  await expect(preview()).rejects.toThrow(`a preview cannot use ${path('home/key')}`);
});

test('a preview can use the files of its repository, and those that the caller names', async () => {
  const service = { env_file: '../shared', command: ['${A}'], build: '..' };
  expect(await sentFor(service, {}, { envFile: [path('home/key')] })).toMatch(
    new RegExp(`${MARKER}.*B=shared|B=shared.*${MARKER}`),
  );
});

test.for([
  { ssh: ['default'] },
  { network: 'host' },
  { privileged: true },
  { entitlements: ['network.host'] },
  { context: 'git@example.com:acme/private.git' },
  { additional_contexts: { more: 'oci-layout:///srv/images' } },
  { cache_from: ['type=gha,url=https://example.com'] },
  { cache_from: ['type=local,src=cache,type=s3'] },
  { cache_to: ['example.com/shop:latest'] },
])("a preview's build cannot use the caller's credentials or network: %j", async (settings) => {
  const service = { build: { context: '.', ...settings } };
  await expect(sentFor(service)).rejects.toThrow('a preview cannot build web with');
  await sentFor(service, {}, { build: false });
});

test("a preview's build can use local caches, and read images", async () => {
  const cache_from = ['type=local,src=/tmp/cache', 'type=registry,ref=example.com/web:cache', 'example.com/web'];
  const cache_to = [`type=local,dest=${path('cache')},mode=max`];
  const build = { context: '.', cache_from, cache_to, additional_contexts: { base: 'docker-image://busybox' } };
  expect(await sentFor({ build })).toContain('docker-image://busybox');
});
