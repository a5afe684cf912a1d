import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run } from '../../support/command.ts';

const INSTALL = /apt-get called with: install -y -qq --no-install-recommends -o \S+ golang-github-containers-common/;

/** A checkout with npm packages installed and a fake `apt-get` that records its arguments. */
let checkout: string;
beforeAll(async () => {
  checkout = await mkdtemp(join(tmpdir(), 'ruche-setup-'));
  await mkdir(join(checkout, 'node_modules/.bin'), { recursive: true });
  for (const file of ['package-lock.json', 'node_modules/.package-lock.json', 'node_modules/.bin/node'])
    await writeFile(join(checkout, file), '{"packages":{}}');
  await writeFile(join(checkout, 'apt-get'), '#!/bin/sh\necho "apt-get called with: $*" >> calls\n', { mode: 0o755 });
  await copyFile('tools/setup.mjs', join(checkout, 'setup.mjs'));
});
afterAll(() => rm(checkout, { recursive: true }));

const setup = `${process.execPath} setup.mjs --for start`;

/** Runs a command in a mount namespace in which one system package appears to be missing. */
async function runWithMissingPackage(command: string, input = '') {
  const script = `mount -t tmpfs none /usr/share/containers && cd ${checkout} && ${command}`;
  await writeFile(join(checkout, 'calls'), '');
  const env = { PATH: `${checkout}:${process.env.PATH}` };
  const { status, stdout, stderr } = await run('unshare', ['--mount', 'sh', '-c', script], { env, input });
  return { status, output: stdout + stderr + (await readFile(join(checkout, 'calls'), 'utf8')) };
}

test('lists missing packages and installs them without prompting when there is no terminal', async () => {
  const { status, output } = await runWithMissingPackage(setup);
  expect(output).toContain('the default seccomp profile');
  expect([status, output]).toEqual([0, expect.stringMatching(INSTALL)]);
});

test.each([
  ['\n', true],
  ['n\n', false],
])('prompts before installing on a terminal: input %j', async (answer, isInstalled) => {
  const { status, output } = await runWithMissingPackage(`script -qec '${setup}' /dev/null`, answer);
  expect(output).toContain('Install them now? [Y/n]');
  expect([status === 0, INSTALL.test(output)]).toEqual([isInstalled, isInstalled]);
});

test('prints the install command for a non-root user', async () => {
  const { status, output } = await runWithMissingPackage(`unshare --user ${setup}`);
  expect(output).toContain('sudo apt-get install --no-install-recommends golang-github-containers-common');
  expect([status, output.includes('apt-get called with')]).toEqual([1, false]);
});

/**
 * Installs a package in place of `apt-get`. Like rsyslog, it has a systemd unit but no init script, and its installation
 * script starts the service. It also has the init script of docker-registry, which fails if it is asked to stop.
 */
const INSTALLER = `#!/bin/sh -e
[ "$1" = install ] || exit 0
for argument; do case $argument in DPkg::Path=*) PATH=\${argument#*=};; esac; done
printf '[Service]\\nExecStart=/bin/true\\n[Install]\\nWantedBy=multi-user.target\\n' > /lib/systemd/system/rsyslog.service
printf '#!/bin/sh\\necho "init script called with: $*" >> calls; exit 1\\n' > /etc/init.d/docker-registry
chmod +x /etc/init.d/docker-registry
invoke-rc.d docker-registry start
deb-systemd-invoke start rsyslog.service
`;

test('starts no service, and disables each new one with the tool that knows it', async () => {
  await mkdir(join(checkout, 'installer'));
  await writeFile(join(checkout, 'installer/apt-get'), INSTALLER, { mode: 0o755 });
  await writeFile(join(checkout, 'record'), '#!/bin/sh\necho "$(basename $0) $*" >> calls\n', { mode: 0o755 });
  await mkdir(join(checkout, 'site/node_modules'), { recursive: true });
  for (const file of ['site/package-lock.json', 'site/node_modules/.package-lock.json'])
    await writeFile(join(checkout, file), '{"packages":{}}');
  // An overlay hides the programs of the two packages, and replaces the service tools with one that records its calls.
  const command = [
    'mkdir layer && mount -t tmpfs none layer && mkdir layer/upper layer/work',
    'mount -t overlay -o lowerdir=/usr,upperdir=layer/upper,workdir=layer/work none /usr',
    'mount -t tmpfs none /etc/init.d',
    'rm -f /usr/sbin/rsyslogd /usr/bin/docker-registry /lib/systemd/system/*.service',
    'for tool in sbin/update-rc.d sbin/invoke-rc.d sbin/service bin/systemctl bin/deb-systemd-invoke; do cp record /usr/$tool; done',
    `PATH=$PWD/installer:$PATH ${process.execPath} setup.mjs --for full`,
  ].join(' && ');
  const { status, output } = await runWithMissingPackage(command);
  expect(status, output).toBe(0);
  const calls = await readFile(join(checkout, 'calls'), 'utf8');
  expect(calls).toBe('update-rc.d docker-registry disable\nsystemctl disable rsyslog.service\n');
});
