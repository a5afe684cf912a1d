// @slow
// Runs packaging/install-client.sh with few programs on the PATH. A script takes the place of Node.js in the archives.
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { SIGNATURE_NAMESPACE } from '../src/provision/signature.ts';
import { skipUnless } from '../test/support/skip.ts';
import { template } from './package/archives.ts';
import { CLIENT_ARCHITECTURES } from './package/components.ts';

const PLATFORMS = Object.entries(CLIENT_ARCHITECTURES).flatMap(([system, architectures]) =>
  architectures.map((architecture) => `${system}_${architecture}`),
);
const NATIVE = process.arch === 'x64' ? 'linux_amd64' : 'linux_arm64';
const COMMON = 'cat chmod grep gzip mkdir mktemp mv rm sed tar'.split(' ');
const LINUX = [...COMMON, 'curl', 'sha256sum', 'ssh-keygen'];
/** macOS has no gpgv, no wget and, before version 15, no sha256sum. */
const MACOS = [...COMMON, 'curl', 'shasum', 'ssh-keygen'];

const locate = (name: string) => spawnSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).stdout.trim();
const missing = [...LINUX, 'shasum', 'dash', 'bash', 'busybox'].filter((name) => locate(name) === '');

function write(path: string, text: string): void {
  fs.mkdirSync(dirname(path), { recursive: true });
  fs.writeFileSync(path, text, { mode: 0o755 });
}

interface Workstation {
  readonly shell?: readonly [string, ...string[]];
  readonly programs?: readonly string[];
  /** The output of `uname -s` and `uname -m`. */
  readonly uname?: readonly [string, string];
  /** Further programs, as scripts. */
  readonly scripts?: Readonly<Record<string, string>>;
}

async function setUp({ shell = ['dash'], programs = LINUX, uname = ['Linux', 'x86_64'], scripts }: Workstation = {}) {
  const directory = fs.mkdtempSync(join(tmpdir(), 'ruche-installer-'));
  const path = (...parts: string[]) => join(directory, ...parts);
  const server = createServer(({ url = '' }, response) => {
    const file = path('site', url.replace(/^\/mirror/, ''));
    if (fs.existsSync(file)) response.end(fs.readFileSync(file));
    else response.writeHead(404).end();
  });
  onTestFinished(() => {
    server.close();
    fs.rmSync(directory, { recursive: true });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const key of ['key', 'other']) execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', path(key)]);

  const fakes = { uname: `if [ "$1" = -s ]; then echo ${uname[0]}; else echo ${uname[1]}; fi`, ...scripts };
  for (const [name, script] of Object.entries(fakes)) write(path('bin', name), `#!/bin/sh\n${script}\n`);
  for (const name of programs) {
    const isApplet = shell[0] === 'busybox' && name !== 'ssh-keygen';
    fs.symlinkSync(locate(isApplet ? 'busybox' : name), path('bin', name));
  }
  const home = path("Jo's $home");
  const bin = join(home, '.local/bin');
  const run = (command: string, args: readonly string[], variables = {}, input = '') =>
    new Promise<{ ok: boolean; output: string }>((resolve) => {
      const env = { HOME: home, PATH: `${path('bin')}:${bin}`, ...variables };
      const child = execFile(command, args, { env }, (error, out, err) => resolve({ ok: !error, output: out + err }));
      if (input !== '') child.stdin?.end(input);
    });

  return {
    path,
    url,
    bin,
    publish(version: string, { key = 'key', program = 'echo "$RUCHE_RELEASE_URL"' } = {}) {
      fs.mkdirSync(path('site', version), { recursive: true });
      const sums = PLATFORMS.map((platform) => {
        const name = `ruche-client_${version}_${platform}.tar.gz`;
        write(path('files/node'), `#!/bin/sh\necho ${version} ${platform} "$2"\n${program}\n`);
        execFileSync('tar', ['-czf', path('site', version, name), '-C', path('files'), 'node']);
        return `${hash('sha256', fs.readFileSync(path('site', version, name)))}  ${name}\n`;
      });
      const input = sums.join('');
      const sign = ['-q', '-Y', 'sign', '-f', path(key), '-n', SIGNATURE_NAMESPACE];
      write(path('site', version, 'SHA256SUMS'), input);
      write(path('site', version, 'SHA256SUMS.sig'), execFileSync('ssh-keygen', sign, { input, encoding: 'utf8' }));
    },
    /** Pipes the script into the shell, as the documented line does. */
    install(VERSION: string, variables = {}) {
      const KEY = fs.readFileSync(path('key.pub'), 'utf8').trim();
      const script = template('install-client.sh', { VERSION, URL: url, KEY });
      return run(locate(shell[0]), shell.slice(1), variables, script);
    },
    ruche: async (variables = {}) => (await run(join(bin, 'ruche'), ['a b'], variables)).output,
    installations: () => fs.readdirSync(join(home, '.local/share/ruche')),
  };
}

describe('the installer of the client', skipUnless(missing.length === 0, `${missing} must be installed`), () => {
  const macos = { shell: ['bash', '--posix'], programs: MACOS } as const;
  test.each<[string, string, Workstation]>([
    ['linux_amd64', 'dash', {}],
    ['linux_arm64', 'dash', { uname: ['Linux', 'aarch64'] }],
    // BusyBox prefers its own uname to the one on the PATH.
    [NATIVE, 'BusyBox', { shell: ['busybox', 'sh'], programs: [...COMMON, 'wget', 'sha256sum', 'ssh-keygen'] }],
    ['macos_arm64', 'the programs of macOS', { ...macos, uname: ['Darwin', 'arm64'] }],
    ['macos_arm64', 'Rosetta', { ...macos, uname: ['Darwin', 'x86_64'], scripts: { sysctl: 'echo 1' } }],
  ])('installs %s with %s', async (platform, _name, workstation) => {
    const { publish, install, ruche, url } = await setUp(workstation);
    publish('1.0.0');
    expect(await install('1.0.0')).toEqual({ ok: true, output: expect.not.stringContaining('export PATH') });
    expect(await ruche()).toBe(`1.0.0 ${platform} a b\n${url}\n`);
  });

  test.each(['exit 1', 'echo 0'])('names the npm package on an Intel Mac, where sysctl does "%s"', async (sysctl) => {
    const { publish, install, url, bin } = await setUp({ ...macos, uname: ['Darwin', 'x86_64'], scripts: { sysctl } });
    publish('1.0.0');
    const { ok, output } = await install('1.0.0');
    expect(ok).toBe(false);
    expect(output).toContain('does not support Intel Macs');
    expect(output).toContain(`npm install --global ${url}/1.0.0/ruche-client-1.0.0.tgz`);
    expect(fs.existsSync(bin)).toBe(false);
  });

  test('replaces the earlier version, and remembers a mirror', async () => {
    const { publish, install, ruche, installations, url } = await setUp();
    for (const version of ['1.0.0', '1.1.0']) publish(version);
    await install('1.0.0');
    await install('1.1.0', { RUCHE_RELEASE_URL: `${url}/mirror/` });
    expect(await ruche()).toBe(`1.1.0 linux_amd64 a b\n${url}/mirror\n`);
    expect(await ruche({ RUCHE_RELEASE_URL: 'https://other.example' })).toContain('https://other.example');
    expect(installations()).toHaveLength(1);
  });

  test('keeps the installed version if a release is forged, replayed, incomplete or unable to run', async () => {
    const { publish, install, ruche, installations, path } = await setUp();
    publish('1.0.0');
    await install('1.0.0');
    const expectRefusal = async (reason: string) => {
      expect(await install('1.1.0')).toEqual({ ok: false, output: expect.stringContaining(reason) });
      expect(await ruche()).toContain('1.0.0');
      expect(installations()).toHaveLength(1);
    };
    const archive = (version: string) => path('site', version, `ruche-client_${version}_linux_amd64.tar.gz`);

    await expectRefusal('cannot download');
    publish('1.1.0', { key: 'other' });
    await expectRefusal('cannot verify the signature');
    publish('1.1.0');
    fs.appendFileSync(path('site/1.1.0/SHA256SUMS'), '\n');
    await expectRefusal('cannot verify the signature');
    publish('1.1.0');
    fs.copyFileSync(archive('1.0.0'), archive('1.1.0'));
    await expectRefusal('does not match its signed checksum');
    fs.cpSync(path('site/1.0.0'), path('site/1.1.0'), { recursive: true });
    await expectRefusal('does not match its signed checksum');
    publish('1.1.0', { program: 'exit 127' });
    await expectRefusal('libatomic');
  });

  test('says how to extend the PATH, and replaces no other program', async () => {
    const { publish, install, path, bin } = await setUp();
    publish('1.0.0');
    const elsewhere = await install('1.0.0', { RUCHE_BIN_DIR: path('elsewhere') });
    expect(elsewhere.output).toContain(`export PATH='${path('elsewhere')}':"$PATH"`);
    write(join(bin, 'ruche'), 'mine');
    expect(await install('1.0.0')).toEqual({ ok: false, output: expect.stringContaining('another installation') });
    expect(fs.readFileSync(join(bin, 'ruche'), 'utf8')).toBe('mine');
  });

  test("a command for all users does not need the installing user's home directory", async () => {
    const { publish, install, path } = await setUp();
    publish('1.0.0');
    fs.mkdirSync(path('local/share'), { recursive: true });
    await install('1.0.0', { HOME: path('root'), RUCHE_BIN_DIR: path('local/bin') });
    fs.rmSync(path('root'), { recursive: true, force: true });
    expect(execFileSync(path('local/bin/ruche'), { encoding: 'utf8' })).toContain('1.0.0');
  });

  test('all users can read a shared installation, even if the umask is strict', async () => {
    const { publish, install, path } = await setUp({ shell: ['dash', '-c', `umask 027; exec ${locate('dash')}`] });
    publish('1.0.0');
    fs.mkdirSync(path('local/share'), { recursive: true });
    expect(await install('1.0.0', { RUCHE_BIN_DIR: path('local/bin') })).toMatchObject({ ok: true });
    const unreadable = execFileSync('find', [path('local/share/ruche'), '!', '-perm', '-o=r'], { encoding: 'utf8' });
    expect(unreadable).toBe('');
  });

  test.each<[string, Workstation, object]>([
    ['but not FreeBSD', { uname: ['FreeBSD', 'amd64'] }, {}],
    ['but not armv7l', { uname: ['Linux', 'armv7l'] }, {}],
    ['openssh-client', { programs: [...COMMON, 'curl', 'sha256sum'] }, {}],
    ['must use HTTPS', {}, { RUCHE_RELEASE_URL: 'http://192.0.2.1' }],
  ])('refuses with "%s"', async (reason, workstation, variables) => {
    const { install } = await setUp(workstation);
    expect(await install('1.0.0', variables)).toEqual({ ok: false, output: expect.stringContaining(reason) });
  });
});
