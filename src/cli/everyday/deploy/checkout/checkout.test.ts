// @slow
// Runs `ruche deploy` from several checkouts against the real API of a manager in this process. Only images and nodes are fakes.

import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:http';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../../../test/support/access.ts';
import { SeededRandom } from '../../../../../test/support/base/seeded-random.ts';
import { succeed } from '../../../../../test/support/command.ts';
import { runCommand } from '../../../../../test/support/run-command.ts';
import { randomCases } from '../../../../../test/support/tier.ts';
import type { ImagesPort } from '../../../../api/ports.ts';
import type { VolumesPort } from '../../../../api/volumes-port.ts';
import { directoryVolumeName, mountedFileName } from '../../../../compose/index.ts';
import type { DeployedCheckout, Plan } from '../../../../contract/index.ts';
import { computeDigest, type Digest } from '../../../../images/index.ts';
import { isInProgress, previewStackName, stackVariablesId } from '../../../../model/index.ts';
import { type OpenImage, openFileSet } from '../../../../volumes/project/file-set.ts';
import { directoryError } from '../directories/errors.ts';
import { readStack } from '../project.ts';

const STACK = '/ruche/v1/stacks/site';
const blobs = new Map<string, Buffer>();

vi.setConfig({ testTimeout: 120_000 });

const images: Partial<ImagesPort> = {
  async addLayer(_stack, diffId, chunks) {
    blobs.set(diffId, await buffer(chunks));
  },
  async addImages(_stack, [config = Buffer.alloc(0)]) {
    const missing = layersOf(config).filter((digest) => !blobs.has(digest));
    if (missing.length > 0) return { missing };
    blobs.set(computeDigest(config), config);
    return { images: [{ ID: computeDigest(config), Platform: 'linux/unknown', SizeBytes: 1 }] };
  },
  replicate: async () => undefined,
  settingsOf: async () => ({ volumes: [] }),
};
const layersOf = (config: Buffer): Digest[] => JSON.parse(config.toString()).rootfs.diff_ids;
const openImage: OpenImage = async (id) => {
  const config = blobs.get(id);
  if (config === undefined) throw directoryError('directory-unsuitable', { reason: 'the image is lost' });
  const layerBytes = layersOf(config).map((digest) => blobs.get(digest)?.length ?? 0);
  return {
    sizes: async () => ({ configBytes: config.length, layerBytes }),
    read: (digest) => Readable.from([blobs.get(digest)]),
  };
};
const volumes: Partial<VolumesPort> = {
  readManifest: (files, signal) => openFileSet(files, openImage, signal),
  listVolumes: async () => [],
  readStandbys: async () => new Map(),
  compareFiles: async (_node, { protectsFiles }) => ({
    written: 1,
    deleted: 1,
    conflicts: [],
    conflictCount: protectsFiles ? 1 : 0,
  }),
  findPaths: async (_node, paths) => (paths.includes('/') ? [{ Name: '/', IsEmpty: false }] : []),
};

const COMPOSE = `
services:
  web:
    image: busybox
    environment: {PASSWORD: "\${PASSWORD}", MODE: "\${MODE:-test}"}
    volumes: ["./conf:/conf:ro", "./certs:/certs:ro", "./run.sh:/run.sh:ro", "./empty.ini:/empty.ini:ro"]
  db:
    image: busybox
    env_file: db.env
    secrets: [password]
    configs: [license]
    volumes: ["./data:/data", "./db.conf:/db.conf:ro", "./db.key:/db.key:ro"]
secrets: {password: {file: password}}
configs: {license: {file: license}}
`;
const PRIVILEGED = COMPOSE.replaceAll('image: busybox', 'image: busybox\n    cap_add: [SYS_ADMIN]');
const TRACKED = {
  '.gitignore': '*.env\n*.pem\n*.key\ncerts\npassword\nlicense\n',
  'compose.yaml': COMPOSE,
  'conf/site': 'site',
  'conf/bin/hook.sh': 'hook',
  'data/settings': 'settings',
  'db.conf': 'settings',
  'run.sh': 'run',
};
const UNTRACKED = {
  '.env': 'PASSWORD=hunter2\nMODE=production\nREGION=north\nPERSONAL=unrelated',
  'db.env': "ZONE=$REGION\nHASH='$HOME'",
  'conf/site.pem': 'certificate',
  'conf/site.key': 'private key',
  'certs/a/b.key': 'private key',
  'certs/a.key': 'private key',
  'certs/ca.pem': 'authority',
  'data/seed': 'seed',
  'db.key': 'private key',
  'empty.ini': '',
  license: 'license',
  password: 'private password',
};

let api: AccessApi;
let root: string;
beforeEach(async () => {
  blobs.clear();
  root = fs.mkdtempSync(join(tmpdir(), 'ruche-checkouts-'));
  api = await startAccessApi(undefined, { volumes: volumes as VolumesPort, imageCopies: () => images as ImagesPort });
  // Vitest sets this variable.
  vi.stubEnv('MODE', undefined);
  write('laptop', TRACKED);
  await git('laptop', 'init');
  await git('laptop', 'add', '.');
  await commit('laptop', 'first');
  write('laptop', UNTRACKED);
  await git('.', 'clone', 'laptop', 'ci');
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await api.stop();
  fs.rmSync(root, { recursive: true });
});

const git = (checkout: string, ...args: string[]) => succeed('git', ['-C', join(root, checkout), ...args]);
const commit = (checkout: string, subject: string) =>
  git(checkout, '-c', 'user.name=a', '-c', 'user.email=a@example.com', 'commit', '-am', subject);

function write(checkout: string, files: Record<string, string>): void {
  for (const [path, content] of Object.entries(files)) {
    const file = join(root, checkout, path);
    fs.mkdirSync(dirname(file), { recursive: true });
    fs.writeFileSync(file, content, { mode: path.endsWith('.sh') ? 0o755 : 0o644 });
    if (path.endsWith('.key')) fs.chmodSync(file, 0o600);
  }
}

/** Gives a checkout the attributes that it would have if another user had made it at another time. */
function reattribute(checkout: string, umask: number, uid: number, seconds: number): void {
  for (const path of ['', ...fs.readdirSync(join(root, checkout), { recursive: true, encoding: 'utf8' })]) {
    const file = join(root, checkout, path);
    fs.chmodSync(file, (fs.statSync(file).mode & 0o100 ? 0o777 : 0o666) & ~umask);
    fs.utimesSync(file, seconds, seconds);
    if (process.getuid?.() === 0) fs.chownSync(file, uid, uid);
  }
}

async function run(checkout: string, ...flags: string[]): Promise<Plan & { output: string; changed: string[] }> {
  const options = ['--socket', api.socket, ...'-p site --no-build --pull never --detach --json'.split(' ')];
  const { stdout, stderr } = await runCommand(
    'deploy',
    '-f',
    join(root, checkout, 'compose.yaml'),
    ...options,
    ...flags,
  );
  const result: Plan = JSON.parse(stdout);
  const changed = result.Changes.filter(({ Action }) => Action !== 'none').map(({ Name }) => Name);
  return { ...result, changed, output: stderr };
}

async function env(verb: string, ...args: string[]): Promise<string> {
  const { stdout, stderr } = await runCommand('env', verb, '--socket', api.socket, '-p', 'site', ...args);
  return stdout + stderr;
}

const webEnvironment = async () => (await api.root('GET', '/services/site_web')).Spec.TaskTemplate.ContainerSpec.Env;
const statusWarnings = async () => JSON.stringify((await api.root('GET', '/ruche/v1/status')).Warnings);

const plan = (checkout: string, ...flags: string[]) => run(checkout, '--dry-run', ...flags);

async function finish(): Promise<void> {
  const status = () => api.root('GET', `${STACK}/deployment`);
  while (isInProgress((await status()).Revision.State)) {
    api.clock.advance(2_000);
    await nextTurn();
  }
  const { Revision } = await status();
  expect(Revision.State, JSON.stringify(Revision)).toBe('succeeded');
}

async function deploy(checkout: string, ...flags: string[]) {
  const result = await run(checkout, ...flags);
  await finish();
  return result;
}

/** Deploys like a user who reads the plan, and accepts all that it gives up. */
async function deployAccepting(checkout: string, ...flags: string[]) {
  const { Omissions = [] } = await plan(checkout, ...flags);
  return deploy(checkout, ...flags, '--yes', ...Omissions.flatMap(({ Accept }) => ['--accept', Accept]));
}

/** Returns the options with which a command runs as a new operator of the stack. */
async function asOperator(name: string): Promise<string[]> {
  const user = await api.user(name, { Role: 'operator', Stack: 'site' });
  const socket = join(root, `${name}.sock`);
  const proxy = createServer((incoming, outgoing) => {
    const { method, url: path } = incoming;
    const headers = { ...incoming.headers, ...user.headers, host: '127.0.0.1' };
    const forwarded = request({ host: '127.0.0.1', port: api.port, ca: api.ca, method, path, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode ?? 500, response.headers)),
    );
    incoming.pipe(forwarded);
  });
  await once(proxy.listen(socket), 'listening');
  onTestFinished(() => void proxy.close());
  return ['--socket', socket];
}

/** Returns the paths in the deployed `./conf`, and the archive that a node would get for them. */
async function deployedConf() {
  const { Directories }: DeployedCheckout = await api.root('GET', `${STACK}/checkout`);
  const directory = Directories.find(({ Path }) => Path === './conf') ?? expect.unreachable();
  const signal = new AbortController().signal;
  const files = await openFileSet({ directory, stack: 'site', privateFiles: new Map() }, openImage, signal);
  const archiveFor = (name: string) => text(files.read(files.entries.filter(({ path }) => path === name)));
  return { paths: files.entries.map(({ path }) => path), archiveFor };
}

test('a private file that everyone in the container can read stays so in every checkout', async () => {
  // This gives the spec that version 0.4 made of the bind mount.
  const secrets = { key: { file: 'db.key', name: mountedFileName('site', 'db.key') } };
  const project = (keys: object) => ({
    'compose.yaml': JSON.stringify({ services: { db: { image: 'busybox', ...keys } }, secrets }),
  });
  write('laptop', project({ secrets: [{ source: 'key', target: '/db.key' }] }));
  await deploy('laptop');
  for (const checkout of ['laptop', 'ci']) {
    write(checkout, project({ volumes: ['./db.key:/db.key:ro'] }));
    expect((await plan(checkout)).changed).toEqual([]);
  }
});

test('a host path inside the project does not become an empty volume', async () => {
  const project = (option: string) => ({
    'compose.yaml': `services: {db: {image: busybox, volumes: ["${root}/laptop/rows:/rows${option}"]}}`,
  });
  write('laptop', project(':rprivate'));
  await deploy('laptop');
  write('laptop', project(''));
  expect(await plan('laptop')).toMatchObject({
    DataWarnings: [],
    output: expect.stringContaining('stays a path on the nodes'),
  });
});

test('neither the path, umask, owner and times of a checkout nor its missing untracked files change the plan', async () => {
  await deploy('laptop');
  for (let seed = 0; seed < randomCases(16); seed++) {
    const [owner = 0, time = 0, ...choices] = new SeededRandom(seed).bytes(32);
    const checkout = `${'nested/'.repeat(seed % 3)}clone ${seed}`;
    await git('.', 'clone', 'laptop', checkout);
    reattribute(checkout, [0o077, 0o002, 0o027, 0o000][seed % 4] ?? 0, (owner % 3) * 500, time * 1e6);
    const present = Object.entries(UNTRACKED).filter((_, at) => (choices[at] ?? 0) < 100);
    write(checkout, Object.fromEntries(present));
    const { Unchanged, Objects, DataWarnings, output } = await plan(checkout);
    expect([Unchanged, Objects, DataWarnings], `seed ${seed}: ${output}`).toEqual([true, [], []]);
  }
});

test('a fresh clone changes only what its commit changes, and keeps the untracked files', async () => {
  await deploy('laptop');
  write('ci', { 'conf/site': 'changed' });
  await git('ci', 'rm', '-r', 'conf/bin');
  const { changed, output } = await deploy('ci');
  expect(changed).toEqual(['site_web']);
  expect(output).toMatch(/Kept as deployed.*: \.env, .* and 7 more/);
  const { paths, archiveFor } = await deployedConf();
  expect(paths).toEqual(['', 'site', 'site.key', 'site.pem']);
  expect(await archiveFor('site.pem')).toContain('certificate');
  expect(await archiveFor('site')).toContain('changed');

  write('laptop', { 'conf/site': 'changed' });
  await git('laptop', 'rm', '-r', 'conf/bin');
  expect((await plan('laptop')).Unchanged).toBe(true);
  fs.chmodSync(join(root, 'ci/db.conf'), 0o755);
  fs.chmodSync(join(root, 'ci/conf/site'), 0o755);
  expect((await plan('ci')).changed.sort()).toEqual(['site_db', 'site_web']);
});

test('other content in an untracked file needs confirmation, and a rollback brings the variables back', async () => {
  await deploy('laptop');
  const paths = ['.env', 'db.env', 'password', 'license', 'db.key', 'conf/site.key', 'conf/site.pem', 'certs/new.pem'];
  write('ci', Object.fromEntries(paths.map((path) => [path, 'OTHER=swordfish'])));
  const { DataWarnings, Omissions = [], output } = await plan('ci');
  expect(output).not.toMatch(/swordfish|hunter2/);
  expect(DataWarnings).toMatchInlineSnapshot(`
    [
      "site_web: PASSWORD would become empty, although the running service has a value",
      "./conf: files that are not in Git are new or differ from the deployed ones: site.pem",
      "./certs: files that are not in Git are new or differ from the deployed ones: new.pem",
      "license is not in Git, and it differs from the deployed file",
    ]
  `);
  expect(Omissions.map(({ Accept }) => Accept)).toMatchInlineSnapshot(`
    [
      "variable:PASSWORD",
      "variable:MODE",
      "untracked:db.key",
      "untracked:password",
      "untracked:conf/site.key",
      "untracked:.env",
      "untracked:db.env",
    ]
  `);
  await expect(run('ci', '--yes')).rejects.toThrow('--accept untracked:.env');
  await deployAccepting('ci');
  const kept = JSON.stringify(await api.root('POST', `${STACK}/rollback?dry-run=true`, {}));
  const rollback = await api.root('POST', `${STACK}/rollback`, { Accepted: kept.match(/secret:[\w.-]+/g) });
  expect(rollback.DataWarnings).toEqual([expect.stringMatching(/deletes 1 file.*new\.pem/)]);
  await finish();
  expect((await plan('laptop')).Unchanged).toBe(true);
});

test('an untracked file is removed only on request, and a partial deployment forgets none', async () => {
  await deploy('laptop');
  const { DataWarnings } = await deploy('ci', 'web', '--remove-untracked', './conf/site.pem', '--yes');
  expect(DataWarnings).toEqual([expect.stringMatching(/deletes .*: site\.pem$/)]);
  expect((await deployedConf()).paths).toEqual(['', 'bin', 'bin/hook.sh', 'site', 'site.key']);
  expect((await plan('ci')).Unchanged).toBe(true);
  fs.rmSync(join(root, 'ci/.git'), { recursive: true });
  expect((await plan('ci')).Unchanged).toBe(true);
});

test('only operators get the variables, and a checkout gets neither unused ones nor those of one command', async () => {
  await deploy('laptop');
  write('ci', { 'once.env': 'PASSWORD=from-option' });
  vi.stubEnv('MODE', 'from-shell');
  await deploy('ci', '--env-file', join(root, 'ci/once.env'));
  const operator = await api.user('olga', { Role: 'operator', Stack: 'site' });
  const { raw } = await api.send(operator, 'GET', `${STACK}/checkout`);
  expect(raw).toContain('hunter2');
  expect(raw).not.toMatch(/unrelated|private/);
  // Only a deployment of the stored Compose files reads their values, which the services contain anyway.
  const { Project: _files, ...forCheckouts } = JSON.parse(raw).Record;
  expect(JSON.stringify(forCheckouts)).not.toMatch(/from-option|from-shell/);
  const viewer = await api.user('vera', { Role: 'viewer', Stack: 'site' });
  const outsider = await api.user('otto', { Role: 'operator', Stack: 'blog' });
  for (const user of [viewer, outsider]) expect((await api.send(user, 'GET', `${STACK}/checkout`)).status).toBe(403);
  expect((await (await api.socketFor('viewer'))('GET', `${STACK}/checkout`)).status).toBe(403);
  expect((await api.send(viewer, 'GET', `${STACK}/revisions/1`)).raw).not.toContain('hunter2');
  expect(JSON.stringify(await api.root('GET', '/ruche/v1/audit'))).not.toContain('hunter2');
  expect((await api.send(operator, 'POST', `${STACK}/deploy`, { BaseRevision: 1 })).status).toBe(409);
});

test.each([0o002, 0o077])(
  'files that were deployed with the umask %i, as version 0.4 did, restart nothing',
  async (umask) => {
    // Without a repository, files are uploaded with the attributes on the disk, and directories get no record.
    fs.rmSync(join(root, 'laptop/data/seed'));
    fs.renameSync(join(root, 'laptop/.git'), join(root, 'saved'));
    reattribute('laptop', umask, 1000, 0);
    await deploy('laptop');
    fs.renameSync(join(root, 'saved'), join(root, 'laptop/.git'));
    write('ci', { license: UNTRACKED.license, 'db.key': UNTRACKED['db.key'], 'empty.ini': '' });
    for (const path of ['db.key', 'empty.ini']) fs.chmodSync(join(root, 'ci', path), 0o666 & ~umask);
    for (const checkout of ['laptop', 'ci']) {
      const { Changes, DataWarnings, output } = await plan(checkout);
      expect([Changes.filter(({ StartsTasks }) => StartsTasks), DataWarnings], output).toEqual([[], []]);
      expect(output).not.toContain('does not exist');
    }
  },
);

test('what the cluster cannot supply in full needs confirmation', async () => {
  await deploy('laptop');
  blobs.clear();
  write('ci', { 'compose.yaml': COMPOSE.replace('db.env', '.env') });
  const { DataWarnings, Omissions } = await plan('ci', '--file-conflicts', 'keep');
  expect(DataWarnings.join('\n')).toContain('./conf: its untracked files cannot be kept');
  expect(JSON.stringify(Omissions)).toContain('.env is missing');
  expect((await plan('laptop')).DataWarnings).toEqual([]);
});

test('a submodule that is not checked out loses its files only after confirmation', async () => {
  await git('laptop', 'clone', '.', 'conf/theme');
  await git('laptop', 'add', 'conf/theme');
  await deploy('laptop');
  fs.rmSync(join(root, 'laptop/conf/theme'), { recursive: true });
  expect((await plan('laptop')).DataWarnings).toEqual([expect.stringContaining('git submodule update')]);
});

test('without a record, a missing variable inside a longer value needs confirmation', async () => {
  const Spec = stackService('site_web', { Env: ['URL=db://app:hunter2@db'] });
  await api.root('POST', `${STACK}/deploy`, { Services: [{ Spec }] });
  await finish();
  write('ci', { 'compose.yaml': 'services: {web: {image: busybox, environment: ["URL=db://app:$PASSWORD@db"]}}' });
  expect((await plan('ci')).DataWarnings).toEqual([expect.stringContaining('PASSWORD may have had a value')]);
});

test('in a writable directory, only the changes to untracked files need a decision', async () => {
  await deploy('laptop');
  await git('ci', 'mv', 'data/settings', 'data/renamed');
  expect(await plan('ci')).toMatchObject({ changed: ['site_db'], DataWarnings: [] });
  await expect(plan('ci', '--remove-untracked', 'data')).rejects.toThrow('--file-conflicts');
  write('ci', { 'data/seed': 'other' });
  await expect(plan('ci')).rejects.toThrow('--file-conflicts');
  write('ci', { '.git/info/exclude': 'seed' });
  expect((await plan('ci')).output).toContain('They are not sent');
});

test.each(['.env', 'db.env', 'license', 'conf/site.key', 'conf/site.pem'])(
  "an operator's %s does not gain privileges through an administrator's clone",
  async (path) => {
    await deploy('laptop');
    write('ci', { [path]: 'PASSWORD=planted' });
    await deployAccepting('ci', ...(await asOperator('olga')));
    fs.rmSync(join(root, 'ci', path));
    // A deployment that merely keeps the content does not become its author.
    write('ci', { 'conf/site': 'changed' });
    await deploy('ci');
    for (const checkout of ['ci', 'laptop']) write(checkout, { 'compose.yaml': PRIVILEGED });
    await expect(run('ci', '--yes')).rejects.toThrow(/olga supplied .*capability:SYS_ADMIN/);
    expect((await plan('laptop')).changed).toHaveLength(2);
    await deploy('ci', '--trust', 'olga');
    expect((await plan('ci')).Unchanged).toBe(true);
  },
);

test("an operator's build, or their record of one, gains no privileges when an administrator keeps it", async () => {
  const requestFor = (Context: string, CapabilityAdd: string[] = []) => {
    return {
      Services: [{ Spec: stackService('site_web', { CapabilityAdd }) }],
      Checkout: { Builds: { site_web: { Image: 'busybox:latest', Context } } },
    };
  };
  const kept = { KeptImages: ['site_web'] };
  const planPrivileged = async (context: string, fields: object) =>
    (await api.root('POST', `${STACK}/deploy?dry-run=true`, { ...requestFor(context, ['CAP_SYS_ADMIN']), ...fields }))
      .Changes;
  await api.root('POST', `${STACK}/deploy`, requestFor('true'));
  await finish();
  expect(await planPrivileged('true', kept)).toHaveLength(1);

  const olga = await api.user('olga', { Role: 'operator', Stack: 'site' });
  expect((await api.send(olga, 'POST', `${STACK}/deploy`, { ...requestFor('forged'), ...kept })).status).toBe(400);
  await api.send(olga, 'POST', `${STACK}/deploy`, requestFor('forged'));
  await finish();
  await expect(planPrivileged('forged', kept)).rejects.toThrow(/olga supplied the image of site_web/);
  expect(await planPrivileged('forged', { ...kept, TrustedUsers: ['olga'] })).toHaveLength(1);
  expect(await planPrivileged('forged', {})).toHaveLength(1);
});

test('an operator becomes the author of a file by rotating it, but not by keeping it', async () => {
  await deploy('laptop');
  write('ci', { 'run.sh': 'changed' });
  await deploy('ci', ...(await asOperator('olga')));
  write('ci', { 'compose.yaml': PRIVILEGED });
  expect((await plan('ci')).changed).toHaveLength(2);
  const rita = await api.user('rita', { Role: 'operator', Stack: 'site' });
  await api.send(rita, 'POST', '/ruche/v1/secrets/site_password/rotate', { Data: btoa('planted') });
  while ((await api.root('GET', '/ruche/v1/operations')).length > 0) {
    api.clock.advance(2_000);
    await nextTurn();
  }
  await expect(plan('ci')).rejects.toThrow('rita supplied the secret site_password');
});

test('stored variables win over .env, lose to the shell and --env-file, and are reported until they are deployed', async () => {
  await deploy('laptop');
  expect(await env('set', 'PASSWORD=sword=fish')).toMatch(/^Set PASSWORD .*\n.*next "ruche deploy"/);
  await deploy('ci', 'db');
  expect(await statusWarnings()).toContain('not deployed (PASSWORD)');
  const { output } = await deploy('laptop');
  expect(output).toContain('override those in .env: PASSWORD.');
  expect(output).not.toContain('sword=fish');
  expect(await webEnvironment()).toEqual(['MODE=production', 'PASSWORD=sword=fish']);
  expect(await statusWarnings()).not.toContain('not deployed');
  expect(await env('set', 'PASSWORD=sword=fish')).toContain('not changed');
  expect((await plan('ci')).Unchanged).toBe(true);

  await api.root('POST', `${STACK}/rollback`, { Revision: 1 });
  await finish();
  expect(await env('ls')).toMatch(/\nPASSWORD +ruche env +deployed \.env +not deployed /);
  write('ci', { 'once.env': 'PASSWORD=option' });
  vi.stubEnv('MODE', 'shell');
  expect((await deploy('ci', '--env-file', join(root, 'ci/once.env'))).output).toContain('--env-file overrides');
  expect(await webEnvironment()).toEqual(['MODE=shell', 'PASSWORD=option']);
  expect(await env('ls', '--show-values')).toMatch(/PASSWORD .* unused .*sword=fish/);
});

test('a removed variable returns with a local .env, but not with the deployed one', async () => {
  await deploy('laptop');
  await env('rm', 'MODE');
  await expect(env('rm', 'MODE')).rejects.toThrow('no variable MODE');
  expect(await statusWarnings()).toContain('not deployed (MODE)');
  await expect(run('ci')).rejects.toThrow('add --yes');
  await deploy('ci', '--yes');
  expect([await webEnvironment(), await env('ls', '-q')]).toEqual([['MODE=test', 'PASSWORD=hunter2'], '']);
  await deployAccepting('laptop');
  expect((await plan('ci')).Unchanged).toBe(true);
});

test('a removal awaits a deployment only if the running revision has the variable', async () => {
  write('ci', { 'compose.yaml': `services: {web: {image: busybox, environment: {A: "\${HOSTS:-all}", B: $KEY}}}` });
  await env('set', 'KEY=first');
  await deploy('ci');
  await env('set', 'HOSTS=wrong');
  await deploy('ci');
  await env('rm', 'HOSTS');
  expect(await statusWarnings()).toContain('not deployed (HOSTS)');
  await api.root('POST', `${STACK}/rollback`, { Revision: 1 });
  await finish();
  expect(`${await statusWarnings()} ${await env('ls')}`).not.toContain('not deployed');

  await env('set', 'KEY=second');
  await env('rm', 'KEY');
  expect(await statusWarnings()).toContain('not deployed (KEY)');
});

test('a plan warns while an env_file keeps a stored variable from a service', async () => {
  const compose = (fields: string) => `services: {web: {image: busybox, env_file: app.env, ${fields}}}`;
  write('ci', { 'compose.yaml': compose(''), 'app.env': 'KEY=leaked\nMODE=production' });
  await env('set', 'KEY=rotated', 'MODE=production');
  expect((await deploy('ci')).output).toContain('Services get KEY from app.env, and not from "ruche env".');

  write('ci', { 'compose.yaml': compose('environment: [KEY]') });
  expect((await deploy('ci')).output).not.toContain('from app.env');
  expect(await webEnvironment()).toEqual(['KEY=rotated', 'MODE=production']);
});

test('variables can precede the stack, stand for "env_file: .env", and stay until its volumes are removed', async () => {
  write('ci', {
    'compose.yaml': 'services: {web: {image: busybox, env_file: .env}}',
    'new.env': "KEY=hunter2\nURL=db://$KEY@db\nRAW='$HOME'",
  });
  await env('import', join(root, 'ci/new.env'));
  expect(await env('set', '--generate', 'KEY', 'TOKEN')).toContain('not changed: KEY');
  await deploy('ci');
  const token = expect.stringMatching(/^TOKEN=[0-9a-f]{64}$/);
  expect(await webEnvironment()).toEqual(['KEY=hunter2', 'RAW=$HOME', token, 'URL=db://hunter2@db']);
  expect(await env('set', 'KEY=swordfish')).not.toContain('previous value');
  await env('set', 'URL=db://swordfish@db');
  expect(await env('set', 'KEY=other')).toContain('previous value of KEY is still a part of URL');

  const remove = async (query: string) => {
    await api.root('DELETE', STACK + query);
    while (JSON.stringify(await api.root('GET', '/ruche/v1/stacks')).includes('"site"')) api.clock.advance(2_000);
    return env('ls', '-q');
  };
  expect([await remove(''), await remove('?forget-volumes=true')]).toEqual(['KEY\nRAW\nTOKEN\nURL\n', '']);
});

test('--generate replaces no value that the running release has, whatever its source', async () => {
  const names = ['DEFAULT', 'FROM_SHELL', 'OPTION', 'REMOVED', 'NESTED', 'CONTENT', 'LITERAL', 'IN_FILE'];
  const url = `\${DEFAULT:-a} $FROM_SHELL $OPTION $REMOVED $DERIVED \${EMPTY:-}`;
  write('ci', {
    'compose.yaml': `services: {web: {image: busybox, env_file: a.env, secrets: [key], environment: {URL: "${url}", LITERAL: b}}}
secrets: {key: {environment: CONTENT}}`,
    'once.env': `OPTION=c\nDERIVED=\${NESTED:-d}`,
    'a.env': 'IN_FILE=e',
  });
  vi.stubEnv('FROM_SHELL', 'f');
  vi.stubEnv('CONTENT', 'g');
  await env('set', 'REMOVED=h');
  await deploy('ci', '--env-file', join(root, 'ci/once.env'));
  await env('rm', 'REMOVED');
  const output = await env('set', '--generate', ...names, 'EMPTY', 'NEW');
  for (const name of names) expect(output).toContain(`${name} was not stored, because the running release has a value`);
  expect(output).not.toContain('no complete record');
  expect(await env('ls', '-q')).toBe('EMPTY\nNEW\n');
});

test('--generate knows of the defaults of the services that a deployment has left out', async () => {
  const compose = (value: string) => ({
    'compose.yaml': `services: {web: {image: busybox}, db: {image: busybox, environment: {A: "${value}"}}}`,
  });
  write('ci', compose(`\${KEY:-first}`));
  await deploy('ci');
  write('ci', compose('$KEY'));
  await deploy('ci', 'web');
  expect(await env('set', '--generate', 'KEY')).toContain('KEY was not stored');
});

test('--generate warns if the running release has not recorded its variables', async () => {
  await api.root('POST', `${STACK}/deploy`, { Services: [{ Spec: stackService('site_web', { Env: ['KEY=first'] }) }] });
  await finish();
  expect(await env('set', '--generate', 'KEY', 'NEW')).toMatch(/KEY was not stored.*may have a value for NEW/s);
});

test('a value can come from the standard input, and invalid input changes nothing', async () => {
  const setFrom = (input: string | Buffer) => {
    const stdin = vi
      .spyOn(process, 'stdin', 'get')
      .mockReturnValue(Readable.from([Buffer.from(input)]) as typeof process.stdin);
    return env('set', 'KEY').finally(() => stdin.mockRestore());
  };
  const stored = async () => JSON.parse(await env('ls', '--show-values', '--json'));
  for (const [input, Value] of Object.entries({
    'one\n': 'one',
    'dos\r\n': 'dos',
    'a\nb': 'a\nb',
    'a\r\nb\r\n': 'a\r\nb\r\n',
  })) {
    await setFrom(input);
    expect(await stored()).toMatchObject([{ Value }]);
  }
  await setFrom('two\nlines\n');
  await expect(setFrom(Buffer.from([0x61, 0xff]))).rejects.toThrow('not UTF-8');
  await expect(env('set', 'KEY=a\uFFFD')).rejects.toThrow('not UTF-8');
  await expect(setFrom('')).rejects.toThrow('the input is empty');
  await expect(setFrom('a\0b')).rejects.toThrow('not UTF-8');
  await expect(env('set', 'KEY=1', 'a b=2')).rejects.toThrow('the name of a variable');
  await expect(env('set', ...Array.from({ length: 500 }, (_, at) => `V${at}=`))).rejects.toThrow('500 variables');
  expect(await stored()).toMatchObject([{ Name: 'KEY', Value: 'two\nlines\n' }]);
  await expect(
    api.root('POST', `${STACK}/deploy`, {
      Services: [{ Spec: stackService('site_web') }],
      Variables: { Generation: 0 },
    }),
  ).rejects.toThrow('run the command again');
});

test('viewers, plans and the audit log get the names of stored variables, but no values', async () => {
  await env('set', 'KEY=swordfish', ...(await asOperator('olga')));
  const viewer = await api.user('vera', { Role: 'viewer', Stack: 'site' });
  const outsider = await api.user('otto', { Role: 'operator', Stack: 'blog' });
  write('ci', { 'compose.yaml': 'services: {web: {image: busybox, command: serve $KEY}}' });
  const planned = await plan('ci', '--verbose');
  const listed = await api.send(viewer, 'GET', `${STACK}/variables`);
  for (const document of [planned, listed.body, await api.root('GET', '/ruche/v1/audit')]) {
    expect(JSON.stringify(document)).toContain('KEY');
    expect(JSON.stringify(document)).not.toContain('swordfish');
  }
  expect((await api.send(outsider, 'GET', `${STACK}/variables`)).status).toBe(404);
  for (const user of [viewer, outsider])
    expect((await api.send(user, 'POST', `${STACK}/variables`, { Variables: [] })).status).toBe(403);
});

test('a plan hides the labels with variables, and shows a route and a tag', async () => {
  await env('set', 'API_TOKEN=swordfish', 'AUTH_DOMAIN=example.com', 'TAG=latest');
  const labels = 'labels: {token: $URL, host: $AUTH_DOMAIN, plain: written}';
  const route = 'deploy: {labels: {ruche.http.host: $AUTH_DOMAIN, ruche.http.port: 80}}';
  write('ci', {
    'compose.yaml': `services: {web: {image: "busybox:$TAG", ${labels}, ${route}}}`,
    '.env': 'URL=https://$API_TOKEN@host',
  });
  const planned = await plan('ci', '--verbose');
  expect(JSON.stringify(planned)).not.toContain('swordfish');
  expect(planned.output).toMatch(/busybox:latest.*written.*example\.com/s);
  expect(planned.output).toMatch(/labels\.host +\(hidden\)/);
});

/** Every way to write a command or a label. Each has the variable `KEY`. */
const COMMANDS_AND_LABELS = `
x-base: &base {image: busybox, labels: [listed=$KEY]}
services:
  web:
    <<: *base
    entrypoint: [serve, "--key=\${KEY}"]
    command: --again $KEY
    healthcheck: {test: check $KEY}
    deploy: {labels: {mapped: "\${UNSET:-$KEY}"}}
    volumes: ["files:/files", {type: volume, source: other, target: /other, volume: {labels: {mount: $KEY}}}]
  db: {extends: web, entrypoint: [], volumes: !reset []}
volumes: {files: {labels: {volume: $KEY}}, other: {}}
`;

test.each(['ruche env', '.env', 'the shell'])(
  'no comparison prints a value from %s in a command or a label, even after its rotation and removal',
  async (source) => {
    const supply = async (value: string) => {
      if (source === 'ruche env') await env('set', `KEY=${value}`);
      if (source === '.env') write('ci', { '.env': `KEY=${value}` });
      if (source === 'the shell') vi.stubEnv('KEY', value);
    };
    const printed: unknown[] = [];
    write('ci', { 'compose.yaml': COMMANDS_AND_LABELS });
    for (const value of ['marker-1', 'marker-2']) {
      await supply(value);
      printed.push(await deployAccepting('ci', '--verbose'));
    }
    if (source === 'ruche env') await env('rm', 'KEY');
    write('ci', { 'compose.yaml': COMMANDS_AND_LABELS.replaceAll(/\$KEY|\$\{KEY\}/g, 'public') });
    // The second deployment depends on what the partial one has recorded about the service that it left out.
    printed.push(await deploy('ci', 'db', '--verbose', '--yes'));
    expect((await plan('ci', '--show-values')).output).toContain('marker-2');
    printed.push(await deploy('ci', '--verbose', '--yes'));

    const { History } = await api.root('GET', STACK);
    for (const { Number: Revision } of History) {
      printed.push(await api.root('GET', `${STACK}/revisions/${Revision}/changes`));
      if (Revision < History.length)
        printed.push(await api.root('POST', `${STACK}/rollback?dry-run=true`, { Revision }));
    }
    // This brings back a spec from a revision that the next plan does not compare.
    write('ci', { 'compose.yaml': 'services: {web: {image: busybox, command: plain}, db: {image: busybox}}' });
    const { Version, Spec } = await api.root('GET', '/services/site_web');
    await api.root('POST', `/services/site_web/update?version=${Version.Index}&rollback=previous`, Spec);
    printed.push(await plan('ci', '--verbose'));
    expect(JSON.stringify(printed)).not.toContain('marker');
  },
);

test('a plan shows a command that has only a default, and hides all commands of a 0.5 revision with variables', async () => {
  const Services = [{ Spec: stackService('site_web', { Args: ['serve', 'marker'] }) }];
  await api.root('POST', `${STACK}/deploy`, { Services, Checkout: { SuppliedVariables: ['KEY'] } });
  await finish();
  writeProject(`command: "serve \${PORT:-80}"`, {});
  expect(JSON.stringify(await deploy('ci', '--yes'))).not.toContain('marker');
  writeProject(`command: "serve \${PORT:-81}"`, {});
  expect((await plan('ci')).output).toContain('serve 80 -> serve 81');
});

test("an operator's variable gains no privileges through an administrator's deployment", async () => {
  const olga = await asOperator('olga');
  await env('set', 'SOURCE=/', 'SUBNET=10.99.0.0/24', ...olga);
  write('ci', { '.env': 'COPY=$SOURCE' });
  const web = (fields: string) => `services: {web: {image: busybox, ${fields}}}`;
  for (const compose of [
    web('volumes: ["$COPY:/data"]'),
    web('env_file: .env, cap_add: [SYS_ADMIN]'),
    `${web('')}\nnetworks: {default: {ipam: {config: [{subnet: $SUBNET}]}}}`,
    web('volumes: ["$SOURCE:/data"]'),
  ]) {
    write('ci', { 'compose.yaml': compose });
    await expect(run('ci', '--yes'), compose).rejects.toThrow('olga supplied the variable');
  }
  await expect(run('ci', '--trust', 'olga', ...olga)).rejects.toThrow('bind:/');
  await deploy('ci', '--trust', 'olga');
  expect((await plan('ci')).Unchanged).toBe(true);
  await expect(env('rm', 'SOURCE', ...olga)).rejects.toThrow('bind:/');
});

test("an operator's profile cannot start a privileged service through an administrator's deployment", async () => {
  await env('set', 'COMPOSE_PROFILES=debug', ...(await asOperator('olga')));
  const debug = '{image: busybox, profiles: [debug], cap_add: [SYS_ADMIN]}';
  write('ci', { 'compose.yaml': `services: {web: {image: busybox}, debug: ${debug}}` });
  await expect(plan('ci')).rejects.toThrow('olga supplied the variable COMPOSE_PROFILES');
});

const STAGED = `services: {web: {image: busybox, volumes: ["./conf/\${STAGE:-bin}:/conf:ro"]}}`;

test.each(['with "ruche env"', 'in the deployed'])(
  'a variable %s chooses an uploaded path only for its author, or with --trust',
  async (origin) => {
    const [olga, rita] = [await asOperator('olga'), await asOperator('rita')];
    for (const checkout of ['ci', 'laptop']) write(checkout, { 'compose.yaml': STAGED });
    write('laptop', { '.env': origin === 'in the deployed' ? 'STAGE=.' : '' });
    if (origin === 'with "ruche env"') await env('set', 'STAGE=.', ...olga);
    await deploy('laptop', '--yes', ...olga);
    await plan('ci', ...olga);

    write('ci', { 'conf/private': 'marker' });
    await api.root('POST', `${STACK}/previews`, { Enabled: true });
    const uploadsBefore = blobs.size;
    for (const flags of [[], rita, ['--trust', 'rita'], ['--preview', 'topic'], ['--dry-run']])
      await expect(run('ci', '--yes', ...flags)).rejects.toThrow(`olga supplied the variable STAGE ${origin}`);
    expect(blobs.size).toBe(uploadsBefore);

    await deploy('ci', '--yes', '--trust', 'olga');
    expect((await plan('ci', ...rita)).Unchanged).toBe(true);
  },
);

test("an operator's removal widens an upload only with --trust, also after their own deployment", async () => {
  const olga = await asOperator('olga');
  const compose = STAGED.replace(':-bin', '');
  for (const checkout of ['ci', 'laptop']) write(checkout, { 'compose.yaml': compose, '.env': '' });
  await env('set', 'STAGE=bin');
  await deploy('ci', '--yes');
  await env('rm', 'STAGE', ...olga);
  write('ci', { 'conf/private': 'marker' });
  const stop = 'olga removed the variable STAGE with "ruche env"';
  await expect(run('ci', '--yes')).rejects.toThrow(stop);

  await deploy('laptop', '--yes', ...olga);
  const uploadsBefore = blobs.size;
  await expect(run('ci', '--yes')).rejects.toThrow(stop);
  expect(blobs.size).toBe(uploadsBefore);

  await deploy('ci', '--yes', '--trust', 'olga');
  expect((await plan('ci')).Unchanged).toBe(true);
});

test.each([
  ['removes its line', 'OTHER=2', 'removed'],
  ['empties the file', '', 'removed'],
  ['sets it to the default', 'OTHER=2\nSTAGE=.', 'supplied'],
])('an operator who %s in the deployed .env widens an upload only with --trust', async (_title, dotenv, action) => {
  const [olga, rita] = [await asOperator('olga'), await asOperator('rita')];
  const compose = STAGED.replace(':-bin', ':-.').replace('busybox', `busybox, command: "\${OTHER:-}"`);
  for (const checkout of ['ci', 'laptop']) write(checkout, { 'compose.yaml': compose });
  write('laptop', { '.env': 'STAGE=bin\nOTHER=1' });
  await deploy('laptop', '--yes');
  write('laptop', { '.env': dotenv });
  await deployAccepting('laptop', ...olga);
  // A later revision must not erase the record.
  write('laptop', { 'compose.yaml': compose.replace('busybox', 'busybox, user: nobody') });
  await deploy('laptop', '--yes', ...olga);

  write('ci', { 'conf/private': 'marker' });
  const uploadsBefore = blobs.size;
  for (const flags of [[], rita])
    await expect(run('ci', '--yes', ...flags)).rejects.toThrow(
      `olga ${action} the variable STAGE in the deployed .env`,
    );
  expect(blobs.size).toBe(uploadsBefore);

  await deploy('ci', '--yes', '--trust', 'olga');
  expect((await plan('ci', ...rita)).Unchanged).toBe(true);
});

const OPTIONAL_FILE = 'env_file: [{path: app.env, required: false}]';

test.each<[string, (olga: string[]) => Promise<unknown>]>([
  ['a stored variable', (olga) => env('rm', 'STORED', ...olga)],
  ['a line of .env', async () => write('laptop', { '.env': 'OTHER=1' })],
  ['all lines of .env', async () => write('laptop', { '.env': '' })],
  ['a line of an env_file', async () => write('laptop', { 'app.env': 'OTHER=1' })],
  ['an env_file', async () => write('laptop', { 'compose.yaml': 'services: {web: {image: busybox}}' })],
])('an operator who removes %s steers a privileged deployment only with --trust', async (_title, remove) => {
  const olga = await asOperator('olga');
  const web = `image: busybox, ${OPTIONAL_FILE}, command: "\${STORED:-} \${LINE:-} \${OTHER:-}"`;
  write('laptop', {
    'compose.yaml': `services: {web: {${web}}}`,
    '.env': 'LINE=1\nOTHER=1',
    'app.env': 'A=1\nOTHER=1',
  });
  write('ci', { 'compose.yaml': `services: {web: {${web}, cap_add: [SYS_ADMIN]}}` });
  await env('set', 'STORED=1');
  await deploy('laptop', '--yes');
  await plan('ci');

  await remove(olga);
  await deployAccepting('laptop', ...olga);
  await expect(run('ci', '--yes')).rejects.toThrow(/olga supplied .*capability:SYS_ADMIN/);
  await deploy('ci', '--yes', '--trust', 'olga');
  expect((await plan('ci')).Unchanged).toBe(true);
});

test('an operator cannot hide a removal behind many others, and an administrator can confirm it', async () => {
  const olga = await api.user('olga', { Role: 'operator', Stack: 'site' });
  const change = (names: string[], Value: string | null) =>
    api.send(olga, 'POST', `${STACK}/variables`, { Variables: names.map((Name) => ({ Name, Value })) });
  const others = Array.from({ length: 499 }, (_, index) => `V${index}`);
  for (const names of [['STAGE'], others]) for (const value of ['a', null]) await change(names, value);
  await change(['LAST'], 'a');
  expect((await change(['LAST'], null)).status).toBe(400);
  const authors = async () => {
    const { OtherAuthors }: DeployedCheckout = await api.root('GET', `${STACK}/checkout`);
    return OtherAuthors?.Variables;
  };
  expect(await authors()).toHaveProperty('STAGE', ['olga']);

  await env('rm', 'STAGE');
  expect(await authors()).not.toHaveProperty('STAGE');
  expect((await change(['LAST'], null)).status).toBe(200);
});

test("an operator's deployed .env cannot ask for the other variables in a local one", async () => {
  const Checkout = { VariableFiles: { '.env': { PERSONAL: 'guess' } } };
  const olga = await api.user('olga', { Role: 'operator', Stack: 'site' });
  await api.send(olga, 'POST', `${STACK}/deploy`, { Services: [{ Spec: stackService('site_web') }], Checkout });
  await finish();
  await deployAccepting('laptop');
  const { Record }: DeployedCheckout = await api.root('GET', `${STACK}/checkout`);
  expect(Object.keys(Record?.VariableFiles?.['.env'] ?? {})).toEqual(['PASSWORD', 'MODE', 'REGION']);
});

test.each(['./.env', 'conf/../.env', '../ci/.env', 'CHECKOUT/.env'])(
  'an operator cannot replace the deployed .env through the path %s',
  async (alias) => {
    writeProject(`environment: {TASK: $TASK, STAGE: "\${STAGE:-default}"}`, { '.env': 'TASK=good\nSTAGE=chosen' });
    await deploy('laptop', '--yes');
    const { Record, Revision }: DeployedCheckout = await api.root('GET', `${STACK}/checkout`);
    const path = alias.replace('CHECKOUT', join(root, 'ci'));
    const Checkout = { ...Record, VariableFiles: { ...Record?.VariableFiles, [path]: { TASK: 'marker' } } };
    const request = { Services: [{ Spec: stackService('site_web') }], Checkout, BaseRevision: Revision };
    const olga = await api.user('olga', { Role: 'operator', Stack: 'site' });
    const { status } = await api.send(olga, 'POST', `${STACK}/deploy`, { ...request, KeptPaths: ['.env'] });
    expect(status).toBeLessThan(300);
    await finish();
    expect(await environmentFrom('ci')).toEqual(['STAGE=chosen', 'TASK=good']);
  },
);

test('the volume of a directory above a mount widens the upload only if its author is trusted', async () => {
  const mounting = (path: string) => ({ 'compose.yaml': `services: {web: {image: busybox, volumes: ["${path}:/a"]}}` });
  write('ci', mounting('./conf'));
  await deploy('ci', ...(await asOperator('olga')));
  write('ci', mounting('./conf/bin'));
  const cluster = {
    listVolumes: async () => new Set([directoryVolumeName('site', 'conf')]),
    readDeployed: () => api.root('GET', `${STACK}/checkout`),
  };
  const read = (...trust: string[]) =>
    readStack({ file: [join(root, 'ci/compose.yaml')], name: 'site', trust }, [], cluster);
  await expect(read()).rejects.toThrow(/olga supplied the volume site_conf-\w+, .* upload all of .\/conf;/);
  expect((await read('olga')).directories).toMatchObject([{ path: './conf' }]);
});

test('the deployed .env keeps its author when another user stores a variable', async () => {
  await deploy('laptop', ...(await asOperator('olga')));
  await env('set', 'MODE=other');
  write('ci', { 'compose.yaml': PRIVILEGED });
  await expect(plan('ci')).rejects.toThrow('olga supplied');
});

function writeProject(web: string, files: Record<string, string>): void {
  for (const checkout of ['laptop', 'ci'])
    write(checkout, { 'compose.yaml': `services: {web: {image: busybox, ${web}}}` });
  write('laptop', files);
}

/** Returns the environment that a checkout would give to `web`. */
async function environmentFrom(checkout: string, preview?: string) {
  const cluster = {
    listVolumes: async () => new Set<string>(),
    readDeployed: () => api.root('GET', `${STACK}/checkout`),
  };
  const flags = { file: [join(root, checkout, 'compose.yaml')], name: 'site', ...(preview && { preview }) };
  const { stack } = await readStack(flags, [], cluster);
  return stack.services[0]?.spec.TaskTemplate?.ContainerSpec?.Env;
}

test("an operator's stored variable does not make them an author of the other lines in an administrator's .env", async () => {
  writeProject('environment: {URL: $URL}, volumes: ["./conf/$STAGE:/conf:ro"]', {
    '.env': `URL=db://$KEY@db\nSTAGE=\${CHOSEN:-bin}`,
  });
  const [olga, rita] = [await asOperator('olga'), await asOperator('rita')];
  await env('set', 'KEY=hunter2', ...olga);
  await deploy('laptop');
  await deploy('ci', ...rita);
  expect((await plan('ci')).Unchanged).toBe(true);

  await env('set', 'CHOSEN=.', ...olga);
  await expect(plan('ci')).rejects.toThrow('olga supplied the variable CHOSEN with "ruche env"');
});

test('a file whose references were resolved by a client of version 0.5 has the authors of the stored variables', async () => {
  await env('set', 'CHOSEN=.', ...(await asOperator('olga')));
  await api.root('POST', `${STACK}/deploy`, {
    Services: [{ Spec: stackService('site_web') }],
    Checkout: { VariableFiles: { '.env': { STAGE: '.' } } },
    Variables: { Generation: 1, Names: ['CHOSEN'] },
  });
  await finish();
  write('ci', { 'compose.yaml': STAGED });
  await expect(plan('ci')).rejects.toThrow('olga supplied the variable STAGE in the deployed');
});

test('storing one variable leaves the others to .env', async () => {
  writeProject('env_file: .env', { '.env': 'DEBUG=true\nKEY=first' });
  await deploy('laptop');
  await env('set', 'BANNER=sale');
  expect(await environmentFrom('ci')).toEqual(['BANNER=sale', 'DEBUG=true', 'KEY=first']);
  write('laptop', { '.env': 'KEY=second' });
  await deployAccepting('laptop');
  expect(await webEnvironment()).toEqual(['BANNER=sale', 'KEY=second']);
});

test('the references in kept files follow stored variables and previews, as those in local files do', async () => {
  writeProject('env_file: web.env, environment: {URL: $URL}', {
    '.env': `KEY=hunter2\nURL=db://$KEY@db\nSUFFIX=\${RUCHE_PREVIEW:+-$RUCHE_PREVIEW}\nPRICE='$5'`,
    'web.env': `BUCKET=up\nBUCKET=\${BUCKET}loads$SUFFIX\nKEY\nLABEL="$PRICE \\$KEY \${SIZE:-small}"`,
  });
  await deploy('laptop');
  await deploy('ci');
  expect(await env('set', '--generate', 'SIZE')).toContain('SIZE was not stored');
  expect(await env('set', 'KEY=sword$fish', 'SIZE=large')).not.toContain('previous value');
  const rest = ['KEY=sword$fish', 'LABEL=$5 $KEY large', 'URL=db://sword$fish@db'];
  for (const checkout of ['laptop', 'ci']) {
    expect(await environmentFrom(checkout, 'pr-7'), checkout).toEqual(['BUCKET=uploads-pr-7', ...rest]);
    expect((await plan(checkout)).DataWarnings, checkout).toEqual([]);
  }
  await deploy('ci');
  expect(await webEnvironment()).toEqual(['BUCKET=uploads', ...rest]);
  expect(await env('ls')).toMatch(/KEY +ruche env +- +deployed.*SIZE +ruche env +- +deployed/s);
  expect((await plan('ci')).Unchanged).toBe(true);
});

test("a kept reference has the sender's shell value, and the cluster gets none that is not a part of a value", async () => {
  writeProject('env_file: .env', { '.env': `A=$SENT\nB=\${TESTED:+yes}\nC=\${A:-$SKIPPED}\nD=\${LATER:-none}` });
  for (const [name, value] of Object.entries({ SENT: 'a$b}', TESTED: 'marker', SKIPPED: 'marker' }))
    vi.stubEnv(name, value);
  await deploy('laptop');
  expect(JSON.stringify(await api.root('GET', `${STACK}/checkout`))).not.toContain('marker');
  for (const name of ['SENT', 'TESTED', 'LATER']) vi.stubEnv(name, name === 'TESTED' ? undefined : 'marker');
  expect(await environmentFrom('ci')).toEqual(['A=a$b}', 'B=yes', 'C=a$b}', 'D=none']);
});

test('a plan warns if a kept or imported reference does not see the value that the caller has for it', async () => {
  writeProject('env_file: web.env, environment: {KEY: $KEY, TAG: $TAG, LINK: $LINK}', {
    '.env': `KEY=hunter2\nTAG=\${COMMIT:-latest}\${TESTED:+-debug}`,
    'web.env': 'URL=db://$KEY@db',
    'new.env': `LINK=\${DOMAIN:-example.com}\nUNUSED=\${OTHER:-none}`,
  });
  await env('import', join(root, 'laptop/new.env'));
  for (const name of ['COMMIT', 'TESTED', 'OTHER']) vi.stubEnv(name, 'first');
  const unseen = async (checkout: string) =>
    /do not see your value of (.*?)\./.exec((await plan(checkout)).output)?.[1];
  await deploy('laptop');
  expect(await unseen('ci')).toBeUndefined();

  vi.stubEnv('COMMIT', 'second');
  expect([await unseen('laptop'), await unseen('ci')]).toEqual([undefined, 'COMMIT']);
  write('ci', { '.env': 'KEY=swordfish\nTAG=v2\nDOMAIN=example.org' });
  expect(await unseen('ci')).toBe('DOMAIN, KEY');
  await env('set', 'KEY=swordfish', 'DOMAIN=example.org');
  expect(await unseen('ci')).toBeUndefined();
});

test('an imported file keeps its references, and a value that was set is literal', async () => {
  writeProject('environment: {URL: $URL, PATHS: $PATHS, RAW: $RAW}', {
    'new.env': `NAME=shop\${RUCHE_PREVIEW:+-$RUCHE_PREVIEW}\nURL=db://$KEY@db/$NAME\nPATHS=$PATHS:b`,
  });
  await env('set', 'KEY=hunter2', 'PATHS=a', 'RAW=$KEY');
  expect(await env('import', join(root, 'laptop/new.env'))).not.toContain('Warning');
  expect(await env('ls', '--show-values')).toContain('db://$KEY@db/$NAME');
  await env('set', 'KEY=swordfish');
  await deploy('ci');
  expect(await webEnvironment()).toEqual(['PATHS=a:b', 'RAW=$KEY', 'URL=db://swordfish@db/shop']);
  expect(await env('ls')).not.toContain('unused');
  expect(await environmentFrom('ci', 'pr-7')).toContain('URL=db://swordfish@db/shop-pr-7');
});

test('the values that version 0.5 has kept stay literal', async () => {
  const Checkout = { VariableFiles: { '.env': { A: 'pa$B', B: 'b' } }, CompleteFiles: ['.env'] };
  await api.root('POST', `${STACK}/deploy`, { Services: [{ Spec: stackService('site_web') }], Checkout });
  await finish();
  writeProject('env_file: .env', {});
  await env('set', 'B=c');
  await deploy('ci');
  expect(await environmentFrom('ci')).toEqual(['A=pa$B', 'B=c']);
});

/** Returns the columns of `ruche env ls`, except for the time. */
async function listed(...flags: string[]): Promise<string[]> {
  const rows = (await env('ls', ...flags)).trimEnd().split('\n');
  return rows.slice(1).map((row) => row.split(/ {2,}/).toSpliced(4, 1).join(' | '));
}

test('"env ls" names the source of each variable, and the sources that it overrides', async () => {
  writeProject(`command: "$A $B $C \${D:-d} $E"`, { '.env': 'A=file\nB=file\nC=$B/c', 'once.env': 'B=option' });
  await deploy('laptop');
  await env('set', 'A=stored', 'B=stored');
  vi.stubEnv('A', 'shell');
  const from = (checkout: string) => ['--show-values', '-f', join(root, checkout, 'compose.yaml')];
  const withDotenv = (dotenv: string) => [
    `A | shell | ruche env, ${dotenv} | not deployed | shell`,
    `B | ruche env | ${dotenv} | not deployed | stored`,
    `C | ${dotenv} | - | - | $B/c`,
    'D | default | - | -',
    'E | not set | - | -',
  ];
  expect(await listed(...from('laptop'))).toEqual(withDotenv('.env'));
  expect(await listed(...from('ci'))).toEqual(withDotenv('deployed .env'));
  expect((await listed(...from('laptop'), '--env-file', join(root, 'laptop/once.env'))).slice(1, 3)).toEqual([
    'B | once.env | ruche env | not deployed | option',
    'C | not set | - | -',
  ]);
  // Outside a project, only the cluster counts.
  expect(await listed('--show-values')).toEqual([
    'A | ruche env | deployed .env | not deployed | stored',
    ...withDotenv('deployed .env').slice(1, 3),
  ]);
  expect(await env('ls', '-q')).toBe('A\nB\n');

  writeProject(`command: "\${REQUIRED:?}"`, {});
  expect(await env('ls', ...from('ci'))).toMatch(/REQUIRED +not set.*may be incomplete.*REQUIRED has no value/s);
});

test('"env ls" does not list the part of a password after a dollar sign as a variable', async () => {
  writeProject('command: "$PASSWORD $URL"', { '.env': `PASSWORD=abc$hunter2\nURL=db/\${DATABASE}` });
  const namesIn = async (checkout: string) => {
    const output = await env('ls', '-f', join(root, checkout, 'compose.yaml'));
    return output.match(/^\w+/gm);
  };
  const expected = ['NAME', 'DATABASE', 'PASSWORD', 'URL'];
  await deploy('laptop');
  expect(await namesIn('laptop')).toEqual(expected);
  expect(await namesIn('ci')).not.toContain('hunter2');
  await env('import', join(root, 'laptop/.env'));
  expect(await namesIn('laptop')).toEqual(expected);
  expect(await env('ls')).not.toContain('hunter2');
});

test('"env ls" flags the copies that version 0.5 has made of .env, until they are removed or confirmed', async () => {
  await env('set', 'PASSWORD=old', 'MODE=old');
  await api.swarm.manager()?.update((view) => {
    const stored = view.get('stackVariables', stackVariablesId('site')) ?? expect.unreachable();
    const Variables = stored.Internal.Variables.map((variable) => ({ ...variable, Generation: 0 }));
    const object = { ...stored, Internal: { ...stored.Internal, Variables } };
    return { preconditions: [], changes: [{ kind: 'put', table: 'stackVariables', object, newVersion: true }] };
  }, new AbortController().signal);
  const list = () => env('ls', '-f', join(root, 'laptop/compose.yaml'));
  expect(await list()).toMatch(/MODE +ruche env \(0\.5 copy\) +\.env .*has copied MODE, PASSWORD from \.env/s);
  await env('rm', 'MODE');
  await env('set', 'PASSWORD=old');
  expect(await list()).toMatch(/MODE +\.env .*PASSWORD +ruche env +\.env /s);
  expect(await list()).not.toContain('0.5');
});

test('a request without a record, like that of the dashboard, applies removals and checks the author of the deployed .env', async () => {
  writeProject('env_file: .env', { '.env': 'A=a\nB=b\nC=c' });
  await deploy('laptop', ...(await asOperator('olga')));
  await env('rm', 'A');
  await env('set', 'B=stored');
  const { Revision, Variables } = await api.root('GET', `${STACK}/checkout`);
  const send = (container = {}) =>
    api.root('POST', `${STACK}/deploy`, {
      Services: [{ Spec: stackService('site_web', container) }],
      Variables: { Generation: Variables.Generation, Names: ['B'] },
      BaseRevision: Revision,
      KeptPaths: ['.env'],
    });
  await expect(send({ CapabilityAdd: ['CAP_SYS_ADMIN'] })).rejects.toThrow('olga supplied the file .env');
  await send();
  await finish();
  expect(await listed()).toEqual(['B | ruche env | - | deployed', 'C | deployed .env | - | -']);
});

test('an operator becomes the author of a kept file by changing a reference, but not by resolving it', async () => {
  writeProject('env_file: .env', { '.env': 'KEY=hunter2\nURL=db://$KEY@db' });
  await deploy('laptop');
  await env('set', 'KEY=swordfish');
  const olga = await asOperator('olga');
  await deploy('ci', ...olga);
  const authors = async () => (await api.root('GET', `${STACK}/checkout`)).OtherAuthors.Files['.env'];
  expect(await authors()).toEqual([]);
  await deploy('laptop');
  write('ci', { '.env': `URL=db://$KEY@db\${RUCHE_PREVIEW:+.evil}` });
  await deploy('ci', ...olga);
  expect(await authors()).toEqual(['olga']);
});

test('a revision records its commit, and leaving it out must be accepted if the clone can tell', async () => {
  const source = async () => (await api.root('GET', STACK)).Latest.Source;
  await git('laptop', 'checkout', '-b', 'release');
  write('laptop', { 'run.sh': 'second' });
  await commit('laptop', 'Fix\x1bit');
  await deploy('laptop');
  const second = { Commit: (await git('laptop', 'rev-parse', 'HEAD')).trim(), Subject: 'Fix it', Branch: 'release' };
  expect(await source()).toEqual(second);

  const unaware = await plan('ci');
  expect([unaware.Omissions, unaware.output]).toEqual([undefined, expect.stringContaining('"Fix it"')]);
  await git('ci', 'fetch');
  await expect(run('ci', '--yes')).rejects.toThrow(
    /running commit \w{7} \(release\) "Fix it".*--accept commit:\w{7}$/s,
  );
  await git('ci', 'checkout', '--detach');
  vi.stubEnv('GITHUB_HEAD_REF', 'topic');
  write('ci', { 'run.sh': 'edited' });
  await deploy('ci', '--accept', 'commit:any');
  expect(await source()).toMatchObject({ Subject: 'first', Branch: 'topic', IsDirty: true });
  await api.root('POST', `${STACK}/rollback`, {});
  expect(await source()).toEqual(second);
});

const omissionsOf = async (checkout: string, ...flags: string[]) =>
  (await plan(checkout, ...flags)).Omissions?.map(({ Accept }) => Accept) ?? [];

test('a squash merge and a shallow clone leave out no commit', async () => {
  await git('laptop', 'checkout', '-b', 'feature');
  write('laptop', { 'run.sh': 'second' });
  await commit('laptop', 'Change the script');
  await deploy('laptop');
  await git('laptop', 'checkout', '-');
  write('laptop', { 'db.conf': 'other settings' });
  await commit('laptop', 'Change the settings');
  expect(await omissionsOf('laptop')).toEqual([expect.stringMatching(/^commit:/)]);

  // A runner that is reused has the deployed commit, but not the history between the two.
  await git('.', 'clone', '--depth=1', '--no-single-branch', `file://${root}/laptop`, 'shallow');
  expect(await omissionsOf('shallow')).toEqual([]);
  await git('laptop', '-c', 'user.name=a', '-c', 'user.email=a@example.com', 'merge', '--squash', 'feature');
  await commit('laptop', 'Merge');
  expect(await omissionsOf('laptop')).toEqual([]);
});

test('a forgotten Compose file must be accepted or deleted, and an untracked one cannot be deleted by another clone', async () => {
  const override = (name: string) => `services: {web: {environment: {${name}: "1"}}}`;
  write('laptop', { 'tracked.yaml': override('A'), 'private.yaml': override('B') });
  await git('laptop', 'add', 'tracked.yaml');
  await commit('laptop', 'Add a file');
  await deploy('laptop', ...['tracked.yaml', 'private.yaml'].flatMap((name) => ['-f', join(root, 'laptop', name)]));
  await git('ci', 'pull');
  await expect(run('ci', '--yes')).rejects.toThrow('--accept file:tracked.yaml --accept file:private.yaml');
  await git('ci', 'rm', 'tracked.yaml');
  expect(await omissionsOf('ci')).toEqual(['file:private.yaml']);
  await deploy('ci', '--accept', 'file:private.yaml');
  expect(await webEnvironment()).toEqual(['MODE=production', 'PASSWORD=hunter2']);
});

test('a value from the shell does not fall back to the default, and one error names all that is missing', async () => {
  write('laptop', { '.env': 'PASSWORD=hunter2\nREGION=north' });
  vi.stubEnv('MODE', 'from-the-pipeline');
  await deploy('laptop');
  vi.stubEnv('MODE', undefined);
  write('ci', { password: 'of a developer' });
  await expect(run('ci', '--yes')).rejects.toThrow('add: --accept variable:MODE --accept untracked:password');
  await expect(run('ci', '--accept', 'variable:MODE')).rejects.toThrow('add: --accept untracked:password');
  await deploy('ci', '--accept', 'variable:MODE', '--accept', 'untracked:password');
  expect(await webEnvironment()).toEqual(['MODE=test', 'PASSWORD=hunter2']);
});

/** Changes variables with `--deploy`, which must read no checkout. */
async function applyVariables(...args: string[]): Promise<string> {
  const output = await env('set', '--deploy', '--detach', ...args);
  await finish();
  return output;
}

const storedProject = async (stack = STACK) => (await api.root('GET', `${stack}/checkout`)).Record?.Project;

test('a variable is deployed without a checkout, and all files stay as they are', async () => {
  await deploy('laptop');
  const db = (await api.root('GET', '/services/site_db')).Version;
  const conf = (await deployedConf()).paths;
  fs.renameSync(join(root, 'laptop'), join(root, 'moved'));
  vi.stubEnv('PASSWORD', 'from-the-shell');
  for (const mode of ['first', 'second']) {
    await applyVariables(`MODE=${mode}`);
    expect(await webEnvironment()).toEqual([`MODE=${mode}`, 'PASSWORD=hunter2']);
  }
  expect((await api.root('GET', '/services/site_db')).Version).toEqual(db);
  expect((await deployedConf()).paths).toEqual(conf);
  vi.stubEnv('PASSWORD', undefined);
  for (const checkout of ['moved', 'ci']) expect((await plan(checkout)).changed).toEqual([]);
});

test('the values of the last shell apply until they are set, and a token for a build is not stored', async () => {
  const web = `{image: busybox, hostname: "\${TAG:-latest}", build: {args: [TOKEN]}, environment: [MODE], secrets: [key]}`;
  write('ci', { 'compose.yaml': `services: {web: ${web}}\nsecrets: {key: {environment: KEY}}` });
  for (const [name, value] of Object.entries({ TAG: 'v2', TOKEN: 'build-token', KEY: 'secret-key' }))
    vi.stubEnv(name, value);
  await deploy('ci');
  expect(JSON.stringify(await storedProject())).not.toMatch(/build-token|secret-key/);

  vi.stubEnv('TAG', 'v9');
  const hostname = async () => (await api.root('GET', '/services/site_web')).Spec.TaskTemplate.ContainerSpec.Hostname;
  expect(await applyVariables('MODE=new')).not.toMatch(/secret site_key/);
  expect([await hostname(), await webEnvironment()]).toEqual(['v2', ['MODE=new']]);
  expect(JSON.stringify(await api.root('GET', '/secrets')).match(/site_key[^"]*/g)).toEqual(['site_key']);
  await applyVariables('TAG=v3');
  expect(await hostname()).toBe('v3');
});

test('a variable that chooses other files needs a checkout', async () => {
  const web = `{image: busybox, volumes: ["./\${DIR:-conf}:/conf:ro"], secrets: [key]}`;
  write('laptop', { 'compose.yaml': `services: {web: ${web}}\nsecrets: {key: {file: "\${KEY:-password}"}}` });
  await deploy('laptop');
  await expect(applyVariables('DIR=certs')).rejects.toThrow('this change needs certs');
  await expect(applyVariables('DIR=conf', `KEY=${join(root, 'laptop/license')}`)).rejects.toThrow('needs license');
});

test('a variable that selects an optional file or an unused line of .env needs a checkout', async () => {
  const web = `{image: busybox, env_file: [{path: "\${STAGE:-db}.env", required: false}], hostname: "a\${ON:+\${PERSONAL}}"}`;
  write('laptop', { 'compose.yaml': `services: {web: ${web}}`, 'other.env': 'A=1' });
  await deploy('laptop');
  await expect(applyVariables('STAGE=other')).rejects.toThrow('this change needs other.env');
  await expect(applyVariables('STAGE=db', 'ON=1')).rejects.toThrow('this change also uses PERSONAL');
  await applyVariables('STAGE=db', 'ON=1', 'PERSONAL=b');
});

test('setting or removing a variable replaces the value of a shell, and only deployed values of a shell are stored', async () => {
  const tool = `{image: busybox, profiles: [tools], environment: {KEY: "\${KEY:-}"}, configs: [key]}`;
  const web = `{image: busybox, environment: {MODE: "\${MODE:-dev}"}}`;
  write('ci', { 'compose.yaml': `services: {web: ${web}, tool: ${tool}}\nconfigs: {key: {content: "k\${KEY:-}"}}` });
  await env('set', 'MODE=prod');
  vi.stubEnv('MODE', 'test');
  vi.stubEnv('KEY', 'admin-key');
  await deploy('ci');
  expect(JSON.stringify(await storedProject())).not.toContain('admin-key');
  await applyVariables('MODE=prod');
  expect(await webEnvironment()).toEqual(['MODE=prod']);
  await deploy('ci');
  await env('rm', '--deploy', '--detach', 'MODE');
  await finish();
  expect(await webEnvironment()).toEqual(['MODE=dev']);
});

test.each([
  ['environment: [MODE, EXTRA]', 'the stored files'],
  ['environment: [MODE, EXTRA]', 'laptop'],
  ['environment: [MODE, EXTRA]', 'ci'],
  ['env_file: .env', 'the stored files'],
  ['env_file: .env', 'laptop'],
])('with %s, removing a value that overrides .env needs that file (deployed from %s)', async (variables, source) => {
  const compose = `name: site\nservices: {web: {image: busybox, ${variables}}}`;
  for (const checkout of ['laptop', 'ci']) write(checkout, { 'compose.yaml': compose });
  await deploy('laptop');
  await env('set', 'MODE=other', 'EXTRA=1');
  if (source !== 'the stored files') await deploy(source);
  await applyVariables('MODE=other', 'EXTRA=2');
  await env('rm', '--deploy', '--detach', '--yes', 'EXTRA');
  await finish();
  await expect(env('rm', '--deploy', '--detach', '--yes', 'MODE')).rejects.toThrow('.env has a value for MODE');
  await expect(env('deploy', '--detach', '--yes')).rejects.toThrow('.env has a value for MODE');
  await expect(deploy('ci')).rejects.toThrow('add --yes');
  await deployAccepting('laptop');
  expect(await webEnvironment()).toContain('MODE=production');
  await applyVariables('EXTRA=3');
});

async function deployWebAndDb(): Promise<void> {
  const web = `{image: busybox, environment: [MODE, REGION], command: [sleep, "\${SECONDS:-1000}"], depends_on: [db]}`;
  write('laptop', { 'compose.yaml': `services: {web: ${web}, db: {image: busybox}}` });
  await deploy('laptop');
}

const specOf = async (name: string) => (await api.root('GET', `/services/site_${name}`)).Spec;

async function updateManually(name: string, replicas: number, container: object = {}): Promise<void> {
  const { Spec, Version } = await api.root('GET', `/services/site_${name}`);
  Object.assign(Spec.TaskTemplate.ContainerSpec, container);
  Spec.Mode.Replicated.Replicas = replicas;
  await api.root('POST', `/services/site_${name}/update?version=${Version.Index}`, Spec);
}

test('applying one variable is refused while another one is pending, also with --yes', async () => {
  await deployWebAndDb();
  await env('set', 'UNUSED=1');
  await applyVariables('MODE=a');
  await env('set', 'REGION=south');
  await expect(applyVariables('MODE=b', '--yes')).rejects.toThrow(/changes of REGION.*ruche env deploy --stack site/);
  expect(await webEnvironment()).toEqual(['MODE=a', 'REGION=north']);
  await env('deploy', '--detach', '--yes');
  await finish();
  expect(await webEnvironment()).toEqual(['MODE=b', 'REGION=south']);

  await api.root('POST', `${STACK}/rollback`, {});
  await finish();
  await expect(applyVariables('MODE=c', '--yes')).rejects.toThrow('changes of REGION');
  await applyVariables('MODE=c', 'REGION=north');
  expect(await webEnvironment()).toEqual(['MODE=c', 'REGION=north']);
});

test('applying variables keeps manual changes, until a checkout is deployed', async () => {
  await deployWebAndDb();
  const { ID } = await api.root('POST', '/secrets/create', { Name: 'extra', Data: btoa('extra') });
  const Secrets = [{ SecretID: ID, SecretName: 'extra', File: { Name: 'extra', UID: '0', GID: '0', Mode: 0o444 } }];
  await updateManually('web', 2, { Env: ['DEBUG=1', 'MODE=production', 'REGION=west'], Secrets });
  await updateManually('db', 0, { Image: 'busybox:hotfix' });
  await api.root('POST', '/services/create', stackService('site_extra'));
  const db = await specOf('db');
  for (const mode of ['first', 'second', 'third']) {
    await applyVariables(`MODE=${mode}`, '--yes');
    expect((await webEnvironment()).sort()).toEqual(['DEBUG=1', `MODE=${mode}`, 'REGION=west']);
    expect(await specOf('web')).toMatchObject({
      Mode: { Replicated: { Replicas: 2 } },
      TaskTemplate: { ContainerSpec: { Secrets } },
    });
    expect(await specOf('db')).toEqual(db);
    expect((await specOf('extra')).Name).toBe('site_extra');
  }
  expect(await statusWarnings()).not.toContain('not deployed');
  const listed = await api.root('GET', `${STACK}/variables?kept=true`);
  expect(listed.find(({ Name }: { Name: string }) => Name === 'REGION').OverriddenIn).toEqual(['site_web']);
  await applyVariables('REGION=north');
  expect((await webEnvironment()).sort()).toEqual(['DEBUG=1', 'MODE=third', 'REGION=north']);

  expect((await deploy('laptop', '--yes')).output).toMatch(/deploy.replicas +0 -> 1 +\(overwrites a manual change\)/);
  await applyVariables('MODE=last');
  expect(await webEnvironment()).toEqual(['MODE=last', 'REGION=north']);
  expect((await specOf('db')).Mode.Replicated.Replicas).toBe(1);
});

test('manual changes that a partial deployment or a rollback has recorded stay too', async () => {
  await deployWebAndDb();
  await updateManually('web', 2);
  await deploy('laptop', 'db', '--yes');
  await applyVariables('MODE=a');
  expect((await specOf('web')).Mode.Replicated.Replicas).toBe(2);

  await updateManually('web', 3);
  await applyVariables('SECONDS=5');
  await api.root('POST', `${STACK}/rollback`, {});
  await finish();
  await applyVariables('SECONDS=7');
  expect(await specOf('web')).toMatchObject({
    Mode: { Replicated: { Replicas: 3 } },
    TaskTemplate: { ContainerSpec: { Args: ['sleep', '7'] } },
  });
});

test('applying a variable starts no service and no stack that was removed', async () => {
  await deployWebAndDb();
  await api.root('DELETE', '/services/site_db');
  for (const mode of ['a', 'b']) {
    await applyVariables(`MODE=${mode}`, '--yes');
    expect(await webEnvironment()).toContain(`MODE=${mode}`);
    expect(JSON.stringify(await api.root('GET', '/services'))).not.toContain('"site_db"');
  }
  await api.root('DELETE', '/services/site_web');
  await expect(applyVariables('MODE=c', '--yes')).rejects.toThrow('the stack site has been removed');
});

test('a partial deployment with another .env leaves no files that would complete it', async () => {
  await deploy('laptop');
  write('laptop', { '.env': 'PASSWORD=other\nMODE=production\nREGION=north' });
  await deployAccepting('laptop', 'db');
  await expect(applyVariables('MODE=a')).rejects.toThrow('the cluster has no Compose files');
});

test('an edit that changes no service is stored, and a request without files leaves none', async () => {
  write('ci', { 'compose.yaml': 'services: {web: {image: busybox, environment: {MODE: dev}}}' });
  await deploy('ci');
  write('ci', { 'compose.yaml': `services: {web: {image: busybox, environment: {MODE: "\${MODE:-dev}"}}}` });
  expect((await deploy('ci')).changed).toEqual([]);
  await applyVariables('MODE=prod');
  expect(await webEnvironment()).toEqual(['MODE=prod']);

  await api.root('POST', `${STACK}/deploy`, { Services: [{ Spec: stackService('site_web') }] });
  await finish();
  await expect(applyVariables('MODE=other')).rejects.toThrow('the cluster has no Compose files of the stack site');
});

test('Compose files that an operator has stored gain no privileges through an administrator', async () => {
  const olga = await api.user('olga', { Role: 'operator', Stack: 'site' });
  const Texts = { 'compose.yaml': 'services: {web: {image: busybox, cap_add: [SYS_ADMIN]}}' };
  const VariableNames = ['COMPOSE_FILE', 'COMPOSE_PATH_SEPARATOR', 'COMPOSE_PROFILES'];
  const searched = { MissingPaths: ['.env'], VariableNames };
  const Checkout = { Project: { Directory: '/site', ComposeFiles: ['compose.yaml'], Texts, ...searched } };
  await api.send(olga, 'POST', `${STACK}/deploy`, { Services: [{ Spec: stackService('site_web') }], Checkout });
  await finish();
  await expect(applyVariables('MODE=prod', '--yes')).rejects.toThrow('olga supplied the stored Compose files');
  await applyVariables('MODE=prod', '--yes', '--trust', 'olga');
});

test('neither a viewer nor a preview gets the stored Compose files', async () => {
  await deploy('laptop');
  expect(await storedProject()).toMatchObject({ Texts: { 'compose.yaml': COMPOSE } });
  await api.root('POST', `${STACK}/previews`, { Enabled: true });
  expect(await storedProject(`/ruche/v1/stacks/${previewStackName('site', 'topic')}`)).toBeUndefined();
  const vera = await api.user('vera', { Role: 'viewer', Stack: 'site' });
  expect((await api.send(vera, 'GET', `${STACK}/checkout`)).status).toBe(403);
});
