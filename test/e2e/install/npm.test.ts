// The README's installation, as an ordinary user who has only Git, npm and Node.js. The tests continue one session.
import { copyFile, cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, succeedOnline } from '../../support/command.ts';
import { INSTALL_TIMEOUT_MS, Machines } from '../../support/machines/machines.ts';
import { providePool } from '../../support/machines/pool.ts';

const NOBODY = 65_534;
const SERVERS = [1, 2, 3];
const { address } = Machines;
const slow = { timeout: INSTALL_TIMEOUT_MS };

const cleanup = new AsyncDisposableStack();
let machines: Machines;
let home: string;

/** Returns the command for a line in the user's shell, with the programs of one npm prefix. */
function asUser(prefix: string, line: string): string[] {
  const variables = [
    `HOME=${home}`,
    `PATH=${home}/${prefix}/bin:${home}/system:/usr/bin:/bin`,
    `npm_config_prefix=${home}/${prefix}`,
    `npm_config_userconfig=${home}/npmrc`,
    `NODE_EXTRA_CA_CERTS=${process.env.RUCHE_TEST_HOST_CA_CERTS ?? ''}`,
  ];
  const user = ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
  return [...user, 'env', '-i', '-C', home, ...variables, 'sh', '-ec', line];
}

function online(prefix: string, line: string): Promise<string> {
  const [program = '', ...args] = asUser(prefix, line);
  return succeedOnline(program, args, { timeoutMs: INSTALL_TIMEOUT_MS });
}

const onWorkstation = (prefix: string, line: string) => machines.succeed(asUser(prefix, line));

beforeAll(async () => {
  machines = cleanup.adopt(await Machines.start(SERVERS.length), (each) => each.stop());
  for (const server of SERVERS) await providePool(machines, server, cleanup);
  home = await mkdtemp(join(tmpdir(), 'ruche-npm-'));
  for (const name of ['system', 'checkout']) await mkdir(join(home, name));
  await symlink(process.execPath, join(home, 'system/node'));
  await symlink(await succeed('which', ['npm']), join(home, 'system/npm'));
  const ssh = `ssh -i ${home}/key -o BatchMode=yes -o UserKnownHostsFile=${home}/hosts -o StrictHostKeyChecking=accept-new`;
  await writeFile(join(home, 'system/ssh'), `#!/bin/sh\nexec /usr/bin/${ssh} "$@"\n`, { mode: 0o755 });
  await copyFile(join(machines.directory, 'key'), join(home, 'key'));
  const registry = await succeed('npm', ['config', 'get', 'registry']);
  await writeFile(join(home, 'npmrc'), `registry=${registry}\naudit=false\nfund=false\nupdate-notifier=false\n`);
  await cp('examples/notes', join(home, 'notes'), { recursive: true });
  // The working tree is under test, so its files become a new repository.
  const files = 'git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T -';
  await succeed('sh', ['-c', `${files} | tar -x -C ${home}/checkout`]);
  await succeed('chown', ['-Rh', `${NOBODY}:${NOBODY}`, home]);
  await online(
    'none',
    'cd checkout; git init -q; git add -A; git -c user.name=Test -c user.email=test@example.org commit -qm all',
  );
}, INSTALL_TIMEOUT_MS);
afterAll(async () => {
  await cleanup.disposeAsync();
  if (home !== undefined) await rm(home, { recursive: true });
});

test('names the option that npm needs for a Git URL, instead of installing a broken command', slow, async () => {
  await expect(online('git', `npm install --global git+file://${home}/checkout`)).rejects.toThrow('add that option');
});

test("installs from a Git URL with the README's command, and from the tarball of npm pack", slow, async () => {
  const [command = ''] = /^npm install --global .*$/m.exec(await readFile('README.md', 'utf8')) ?? [];
  await online('git', command.replace('/path/to/ruche', `${home}/checkout`));
  await online(
    'tarball',
    `cd checkout; npm pack --pack-destination ..; cd ..; npm install --global ./ruche-${version}.tgz`,
  );
  await rm(join(home, 'checkout'), { recursive: true });
  // npm can lose dependencies in an installation from Git.
  await rm(join(home, 'git/lib/node_modules/ruche/node_modules'), { recursive: true, force: true });
  for (const prefix of ['git', 'tarball']) expect(await onWorkstation(prefix, 'ruche --version')).toContain(version);
});

test('each installation sets up servers without a checkout', slow, async () => {
  const created = await onWorkstation('git', `ruche cluster create root@${address(1)}`);
  expect(created).toContain('The ruche command now uses this cluster.');
  await onWorkstation('tarball', `ruche node add root@${address(2)} root@${address(3)}`);
  const nodes = JSON.parse(await onWorkstation('git', 'ruche node ls --json'));
  expect(nodes).toHaveLength(SERVERS.length);
});

test("each installation deploys the README's example", slow, async () => {
  for (const server of SERVERS) await importBusybox({ socket: machines.socket(server) });
  await onWorkstation('git', 'ruche ingress enable');
  const visit = `curl -fsSk --noproxy '*' --connect-to ::${address(2)}: https://notes.example.com`;
  for (const prefix of ['git', 'tarball']) {
    await onWorkstation(
      prefix,
      `cd notes; echo 'echo installed from ${prefix}' >> index.cgi; ruche deploy --yes --builder cluster`,
    );
    expect(await onWorkstation(prefix, visit)).toContain(`installed from ${prefix}`);
  }
});
