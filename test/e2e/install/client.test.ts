// An unprivileged user installs the npm package, and has no other program than Node.js. The tests continue one session.
import { chmod, chown, copyFile, mkdir, mkdtemp, readFile, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { version } from '../../../src/cli/version.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { buildPackages, INSTALL_TIMEOUT_MS } from '../../support/machines/machines.ts';

const NOBODY = 65_534;
const PASSWORD = 'correct horse battery';
const compose = (release: string) => `name: shop
services:
  web:
    image: shop-web:v1
    pull_policy: never
    command: sleep 9999
    stop_signal: KILL
    environment: {RELEASE: ${release}}
`;

let swarm: LabSwarm;
let directory: string;
let home: string;

function asUser(command: readonly string[], input: string | Uint8Array = '') {
  const user = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
  const environment = ['env', '-i', '-C', home, `HOME=${home}`, `TMPDIR=${home}`, `PATH=${directory}/bin`];
  return run('setpriv', [...user, ...environment, ...command], { input });
}

const ruche = (line: string, input?: string | Uint8Array) =>
  asUser([join(home, 'installed/bin/ruche'), ...line.split(' ')], input);

async function ok(line: string, input?: string | Uint8Array): Promise<string> {
  const result = await ruche(line, input);
  expect(result, line).toMatchObject({ status: 0 });
  return result.stdout.trim();
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-client-'));
  home = join(directory, 'home');
  await chmod(directory, 0o755);
  for (const name of ['bin', 'home']) await mkdir(join(directory, name));
  await chown(home, NOBODY, NOBODY);
  // The checkout and root's own npm may be in directories that other users cannot enter.
  await copyFile(process.execPath, join(directory, 'bin/node'));
  const npm = await realpath(await succeed('sh', ['-c', 'command -v npm']));
  await succeed('cp', ['-rL', dirname(dirname(npm)), join(directory, 'npm')]);
  await buildPackages(directory, '--format', 'npm');
  swarm = await LabSwarm.up('client', { managers: 3, workers: 0 });
}, 2 * INSTALL_TIMEOUT_MS);
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test('the package installs without root or a network, and contains no daemon', async () => {
  const archive = join(directory, `ruche-client-${version}.tgz`);
  const options = ['--global', '--offline', '--no-audit', '--no-update-notifier', '--prefix', join(home, 'installed')];
  const npm = ['node', join(directory, 'npm/bin/npm-cli.js')];
  expect(await asUser([...npm, 'install', ...options, archive])).toMatchObject({ status: 0 });
  expect(await ok('--version')).toBe(version);
  expect((await ruche('daemon')).stderr).toContain('not part of the client package');
  expect((await ruche('status')).stderr).toContain('ruche login');
  const program = await readFile(join(home, 'installed/bin/ruche'), 'utf8');
  expect(program.match(/["'`](nft|runc|conmon|nsenter|setpriv|unshare|flock|\/proc\/[\w/]*)["'`]/g)).toBeNull();
  // The package has no other script that it could read.
  expect(program.match(/(?<=readScript\(\\")[\w.-]+/g)).toEqual(['inspect-machine.sh']);
});

test('it logs in, and keeps working while each manager is stopped in turn', async () => {
  const socket = swarm.socketOf('node1');
  const root = (line: string, input = '') =>
    succeed(process.execPath, [resolve('dist/ruche.mjs'), ...line.split(' '), '--socket', socket], { input });
  const fingerprint = /sha256:\w+/.exec(await root('endpoint enable'))?.[0];
  await root('user create alice --role operator --stack shop --password-file -', PASSWORD);
  const address = labHostAddress(swarm.lab, { name: 'node1' });
  await ok(`login ${address} --fingerprint ${fingerprint} -u alice --password-file -`, PASSWORD);
  const archive = join(directory, 'image.tar');
  await succeed('docker', ['-H', `unix://${socket}`, 'save', '-o', archive, 'busybox']);
  await ok('image upload --stack shop --tag shop-web:v1', await readFile(archive));

  for (const manager of swarm.managers) {
    await swarm.kill(manager);
    expect((await ruche('status')).stdout).toMatch(/^Cluster: (healthy|degraded)/);
    await swarm.leader();
    // A stopped manager counts as ready for a few more seconds, so the task must avoid it.
    const placement = `    deploy: {placement: {constraints: [node.hostname != ${manager}]}}\n`;
    await writeFile(join(home, 'compose.yaml'), compose(manager) + placement);
    expect(await ok('deploy --yes')).toContain('of shop is running');
    expect(await ok('exec -n shop_web env')).toContain(`RELEASE=${manager}`);
    await swarm.start(manager);
    await swarm.waitUntilRejoined(manager);
    await waitFor('the cluster is healthy', async () => (await ruche('status')).status === 0);
  }
});
