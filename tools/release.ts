// Implements `npm run release`. It turns the output of `npm run package` into the files of a download site.
// See docs/checklists/release.md.
import { hash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Command } from 'commander';
import { isOlderVersion } from '../src/base/index.ts';
import { execOutput } from '../src/os/index.ts';
import { Packages } from '../src/provision/index.ts';
import { SIGNATURE_NAMESPACE } from '../src/provision/signature.ts';
import { template } from './package/archives.ts';

const KEYRING = 'ruche-keyring.gpg';
const SSH_KEY = 'ruche-release.pub';
/** The installer has the URL between single quotes, and it accepts plain HTTP only on the same machine. */
const SITE_URL = /^(https:\/\/[\w.-]+|http:\/\/(localhost|127\.0\.0\.1)(?=[:/]))(:\d+)?(\/[\w.~%+-]+)*$/;

const command = new Command('npm run release --')
  .requiredOption('--url <url>', 'Address at which the root of the site will be published', (url) =>
    url.replace(/\/$/, ''),
  )
  .requiredOption('--key <id>', 'OpenPGP key that signs the release for apt and gpgv, in any form that gpg accepts')
  .requiredOption('--ssh-key <file>', 'Private SSH key that signs the release for the installer and the client')
  .option('--packages <directory>', 'Output of "npm run package"', 'dist/packages')
  .option('--output <directory>', 'Root of the site; earlier releases in it are kept', 'dist/release')
  .parse();
const { url, key, sshKey, packages, output } =
  command.opts<Record<'url' | 'key' | 'sshKey' | 'packages' | 'output', string>>();
if (!SITE_URL.test(url)) command.error('--url must be an HTTPS URL without a query');

const gpg = (...args: string[]) => execOutput('gpg', ['--batch', '--yes', '--local-user', key, ...args]);
const signWithSsh = (input: string) =>
  execOutput('ssh-keygen', ['-q', '-Y', 'sign', '-f', sshKey, '-n', SIGNATURE_NAMESPACE], { input });
const sha256 = (data: string | Uint8Array) => hash('sha256', data);

function write(path: string, data: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, data);
}

/** Returns the files that SHA256SUMS lists, after checking each of them. */
function readFiles(checksums: string) {
  return Array.from(checksums.matchAll(/^([0-9a-f]{64}) {2}([\w.~+-]+)$/gm), ([, sum, name = '']) => {
    const data = readFileSync(join(packages, name));
    if (sha256(data) !== sum) command.error(`${name} does not match SHA256SUMS; run "npm run package" again`);
    return { name, data, sha256: sum };
  });
}

/** Indexes every package in the pool, so that apt can also install earlier versions. */
async function writeAptRepository(root: string): Promise<void> {
  const entries = new Map<string, string[]>();
  for (const name of readdirSync(join(root, 'pool')).sort()) {
    const path = join(root, 'pool', name);
    const data = readFileSync(path);
    const control = (await execOutput('dpkg-deb', ['--field', path])).trimEnd();
    const architecture = /^Architecture: (\S+)$/m.exec(control)?.[1] ?? command.error(`${name} has no architecture`);
    const entry = `${control}\nFilename: pool/${name}\nSize: ${data.length}\nSHA256: ${sha256(data)}\n`;
    entries.set(architecture, [...(entries.get(architecture) ?? []), entry]);
  }
  const suite = join(root, 'dists/stable');
  rmSync(suite, { recursive: true, force: true });
  const sums: string[] = [];
  for (const [architecture, list] of entries) {
    const index = Buffer.from(list.join('\n'));
    for (const [name, data] of Object.entries({ Packages: index, 'Packages.gz': gzipSync(index) })) {
      const path = `main/binary-${architecture}/${name}`;
      write(join(suite, path), data);
      sums.push(` ${sha256(data)} ${data.length} ${path}\n`);
    }
  }
  const fields = {
    Origin: 'Ruche',
    Suite: 'stable',
    Codename: 'stable',
    Date: new Date().toUTCString().replace('GMT', 'UTC'),
    Architectures: [...entries.keys()].join(' '),
    Components: 'main',
  };
  const header = Object.entries(fields).map(([name, value]) => `${name}: ${value}\n`);
  write(join(suite, 'Release'), `${header.join('')}SHA256:\n${sums.join('')}`);
  await gpg('--clearsign', '--output', join(suite, 'InRelease'), join(suite, 'Release'));
}

const { version } = await Packages.open(resolve(packages));
const checksums = readFileSync(join(packages, 'SHA256SUMS'), 'utf8');
const files = readFiles(checksums);
const directory = join(output, version);
const published = join(directory, 'SHA256SUMS');
if (existsSync(published) && readFileSync(published, 'utf8') !== checksums)
  command.error(`${directory} has other files of version ${version}; a published version must not change`);

// Signing comes first, so that an unusable key leaves the site as it was.
const signature = await gpg('--armor', '--detach-sign', '--output', '-', join(packages, 'SHA256SUMS'));
const sshSignature = await signWithSsh(checksums);
// The comment of the key is left out, because it may contain any text.
const publicKey = (await execOutput('ssh-keygen', ['-y', '-f', sshKey])).trim().split(' ').slice(0, 2).join(' ');
const installer = template('install-client.sh', { VERSION: version, URL: url, KEY: publicKey });
const installerSignature = await signWithSsh(installer);
function writeInstaller(folder: string): void {
  write(join(folder, 'install.sh'), installer);
  write(join(folder, 'install.sh.sig'), installerSignature);
}

for (const { name, data } of files) write(join(directory, name), data);
write(`${published}.asc`, signature);
write(`${published}.sig`, sshSignature);
write(published, checksums);
writeInstaller(directory);
write(join(output, SSH_KEY), `${publicKey}\n`);
await gpg('--output', join(output, KEYRING), '--export', key);

// The repository, the index of downloads and the installer at the root offer only final releases.
if (!version.includes('-')) {
  const debs = files.filter(({ name }) => name.endsWith('.deb'));
  mkdirSync(join(output, 'apt/pool'), { recursive: true });
  for (const { name } of debs) copyFileSync(join(directory, name), join(output, 'apt/pool', name));
  await writeAptRepository(join(output, 'apt'));
  const index = join(output, 'latest.json');
  const isSuperseded = existsSync(index) && isOlderVersion(version, JSON.parse(readFileSync(index, 'utf8')).version);
  const downloads = files.map(({ name, data, sha256: sum }) => ({
    path: `${version}/${name}`,
    size: data.length,
    sha256: sum,
  }));
  if (!isSuperseded) {
    write(index, `${JSON.stringify({ version, keyring: KEYRING, files: downloads }, undefined, 2)}\n`);
    writeInstaller(output);
  }
}
process.stdout.write(`Ruche ${version} is in ${directory}. Publish all of ${output} at ${url}.\n`);
