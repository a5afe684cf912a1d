// Implements `npm run release`. It turns the output of `npm run package` into the files of a download site.
// See docs/checklists/release.md.
import { hash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Command } from 'commander';
import { execOutput } from '../src/os/index.ts';
import { Packages } from '../src/provision/index.ts';
import { isOlder } from '../src/provision/packages.ts';

const KEYRING = 'ruche-keyring.gpg';

const command = new Command('npm run release --')
  .requiredOption('--key <id>', 'OpenPGP key that signs the release, in any form that gpg accepts')
  .option('--packages <directory>', 'Output of "npm run package"', 'dist/packages')
  .option('--output <directory>', 'Root of the site; earlier releases in it are kept', 'dist/release')
  .parse();
const { key, packages, output } = command.opts<{ key: string; packages: string; output: string }>();

const gpg = (...args: string[]) => execOutput('gpg', ['--batch', '--yes', '--local-user', key, ...args]);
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
for (const { name, data } of files) write(join(directory, name), data);
write(`${published}.asc`, signature);
write(published, checksums);
await gpg('--output', join(output, KEYRING), '--export', key);

// The repository and the index of downloads offer only final releases.
if (!version.includes('-')) {
  const debs = files.filter(({ name }) => name.endsWith('.deb'));
  mkdirSync(join(output, 'apt/pool'), { recursive: true });
  for (const { name } of debs) copyFileSync(join(directory, name), join(output, 'apt/pool', name));
  await writeAptRepository(join(output, 'apt'));
  const index = join(output, 'latest.json');
  const isSuperseded = existsSync(index) && isOlder(version, JSON.parse(readFileSync(index, 'utf8')).version);
  const downloads = files.map(({ name, data, sha256: sum }) => ({
    path: `${version}/${name}`,
    size: data.length,
    sha256: sum,
  }));
  if (!isSuperseded) write(index, `${JSON.stringify({ version, keyring: KEYRING, files: downloads }, undefined, 2)}\n`);
}
process.stdout.write(`Ruche ${version} is in ${directory}. Publish all of ${output}.\n`);
