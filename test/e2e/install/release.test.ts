// The release script, with real gpg and apt. The packages are empty, because only their metadata matters here.
import { hash } from 'node:crypto';
import { appendFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Packages } from '../../../src/provision/index.ts';
import { run, succeed } from '../../support/command.ts';
import { publishRelease } from '../../support/machines/release.ts';

let directory: string;
const path = (...parts: string[]) => join(directory, ...parts);
const options = () => ({ env: { GNUPGHOME: path('gnupg') } });
const gpg = (...args: string[]) => succeed('gpg', ['--batch', ...args], options());

async function release(version: string, description = 'orchestrator') {
  const architecture = await succeed('dpkg', ['--print-architecture']);
  const name = `ruche_${version}_${architecture}.deb`;
  const control = `Package: ruche\nVersion: ${version}\nArchitecture: ${architecture}\nMaintainer: T <t@example.org>\nDescription: ${description}\n`;
  for (const folder of ['package/DEBIAN', 'packages']) await mkdir(path(folder), { recursive: true, mode: 0o755 });
  await writeFile(path('package/DEBIAN/control'), control);
  await succeed('dpkg-deb', ['--build', path('package'), path('packages', name)]);
  await writeFile(path('packages/SHA256SUMS'), `${hash('sha256', await readFile(path('packages', name)))}  ${name}\n`);
  return publishRelease(directory, path('packages'));
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-release-'));
  for (const version of ['1.1.0', '1.0.1', '1.2.0-rc.1']) expect(await release(version)).toMatchObject({ status: 0 });
  await gpg('--passphrase', '', '--quick-generate-key', 'other@example.org', 'ed25519', 'sign');
  for (const name of ['release', 'other'])
    await gpg('--armor', '--output', path(`${name}.asc`), '--export', `${name}@example.org`);
});
afterAll(async () => {
  await run('gpgconf', ['--kill', 'gpg-agent'], options());
  await rm(directory, { recursive: true, force: true });
});

test('apt trusts the repository with its key, and finds the final releases', async () => {
  await mkdir(path('lists/partial'), { recursive: true });
  await writeFile(
    path('sources.list'),
    `deb [signed-by=${path('site/ruche-keyring.gpg')}] file:${path('site/apt')} stable main\n`,
  );
  const settings = {
    'Dir::Etc::SourceList': path('sources.list'),
    'Dir::Etc::SourceParts': '-',
    'Dir::State::Lists': path('lists'),
    'Dir::Cache': path('cache'),
    'APT::Sandbox::User': 'root',
  };
  const flags = Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`]);
  await succeed('apt-get', [...flags, '--error-on=any', 'update']);
  expect((await succeed('apt-cache', [...flags, 'madison', 'ruche'])).match(/\d+\.\d+\.\d+\S*/g)).toEqual([
    '1.1.0',
    '1.0.1',
  ]);
  await succeed('env', [`--chdir=${directory}`, 'apt-get', ...flags, 'download', 'ruche']);
  expect(JSON.parse(await readFile(path('site/latest.json'), 'utf8'))).toMatchObject({ version: '1.1.0' });
});

test('each version has a signed installer, and the root has that of the newest final release', async () => {
  const signers = path('signers');
  await writeFile(signers, `release ${await readFile(path('site/ruche-release.pub'), 'utf8')}`);
  for (const [folder, version] of Object.entries({ '.': '1.1.0', '1.0.1': '1.0.1', '1.2.0-rc.1': '1.2.0-rc.1' })) {
    const file = path('site', folder, 'install.sh');
    const input = await readFile(file, 'utf8');
    expect(input).toContain(`version='${version}'\ndefault_url='https://downloads.example.com'`);
    expect(input).toMatch(/^public_key='ssh-ed25519 [^' ]+'$/m);
    const verify = ['-Y', 'verify', '-f', signers, '-I', 'release', '-n', 'ruche-release', '-s', `${file}.sig`];
    await succeed('ssh-keygen', verify, { input });
  }
});

test('a published version cannot be replaced', async () => {
  expect(await release('1.1.0', 'another build')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('must not change'),
  });
});

test('packages are accepted only with an intact signature of the given key', async () => {
  const source = path('site/1.1.0');
  for (const key of ['site/ruche-keyring.gpg', 'release.asc', 'site/ruche-release.pub'])
    expect((await Packages.open(source, path(key))).version).toBe('1.1.0');
  await expect(Packages.open(source, path('other.asc'))).rejects.toThrow('cannot verify');
  await expect(Packages.open(source, path('absent.asc'))).rejects.toThrow('cannot verify');
  await expect(Packages.open(path('packages'), path('release.asc'))).rejects.toThrow('are not signed');
  await appendFile(join(source, 'SHA256SUMS'), `${'0'.repeat(64)}  ruche_1.1.0_arm64.tar.gz\n`);
  await expect(Packages.open(source, path('release.asc'))).rejects.toThrow('BAD signature');
  await expect(Packages.open(source, path('site/ruche-release.pub'))).rejects.toThrow('cannot verify');
});
