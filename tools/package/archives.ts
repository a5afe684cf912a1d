import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { execOutput } from '../../src/os/index.ts';
import { ARCHIVE_NAME } from '../embedded-files.ts';
import {
  type Architecture,
  type Component,
  formatLicenses,
  formatSbom,
  type RuntimePin,
  readComponent,
} from './components.ts';
import { type PackagedRunc, writeRunc } from './runc.ts';

/** Debian requires an address. The project has none, so whoever publishes packages sets the usual variables. */
const MAINTAINER = `${process.env.DEBFULLNAME ?? 'The Ruche authors'} <${process.env.DEBEMAIL ?? 'ruche@example.org'}>`;

/** The parts of the packages for servers that are the same for all platforms. It is plain JSON. */
export interface ServerProgram {
  readonly version: string;
  /** The path of the bundle. */
  readonly program: string;
  readonly libraries: readonly Component[];
  readonly manPage: string;
  readonly completionScripts: Readonly<Record<'bash' | 'fish' | 'zsh', string>>;
  readonly runtimes: Readonly<Record<Architecture, RuntimePin>>;
}

export interface Contents extends ServerProgram {
  readonly architecture: Architecture;
  /** The directory of the Node.js runtime. */
  readonly runtime: string;
  readonly runc: PackagedRunc | undefined;
}

export interface Target {
  /** A new directory in which to assemble the files. */
  readonly directory: string;
  /** The absolute path of the archive, without an extension. */
  readonly stem: string;
  readonly fast: boolean;
}

/** Writes `STEM.deb`, which installs under /usr. Requires dpkg-deb. */
export async function buildDeb(contents: Contents, { directory, stem, fast }: Target): Promise<void> {
  // In Debian, a tilde sorts a prerelease before its release.
  const version = contents.version.replace('-', '~');
  const date = new Date().toUTCString().replace('GMT', '+0000');
  writeCommonFiles(join(directory, 'usr'), contents, 'vendor-completions');
  if (contents.runc) writeRunc(contents.runc, join(directory, 'usr/lib/ruche'), '/usr/lib/ruche');
  writeFiles(directory, 0o644, {
    'lib/systemd/system/ruche.service': template('ruche.service', { PREFIX: '/usr' }),
    'lib/systemd/system/gdnsd.service.d/ruche.conf': template('gdnsd.conf'),
    'usr/share/lintian/overrides/ruche': template('debian/lintian-overrides'),
    'usr/share/doc/ruche/copyright': template('debian/copyright'),
    'usr/share/doc/ruche/changelog.gz': gzip(
      `ruche (${version}) stable; urgency=medium\n\n  * NEWS.gz lists the changes.\n\n -- ${MAINTAINER}  ${date}\n`,
    ),
  });
  const RUNC = contents.runc ? 'It also includes runc.' : "It includes no runc, and uses the distribution's.";
  const shell = (script: string) => execOutput('sh', ['-c', script], { cwd: directory });
  const SIZE = (await shell('du -sk --apparent-size . | cut -f 1')).trim();
  writeFiles(join(directory, 'DEBIAN'), 0o644, {
    control: template('debian/control', {
      VERSION: version,
      ARCHITECTURE: contents.architecture,
      MAINTAINER,
      SIZE,
      RUNC,
    }),
    md5sums: await shell('find lib usr -type f | sort | xargs md5sum'),
  });
  for (const script of ['preinst', 'postinst', 'prerm', 'postrm'])
    writeFiles(join(directory, 'DEBIAN'), 0o755, { [script]: template(`debian/${script}`) });
  const compression = fast ? ['-Zgzip', '-z1'] : ['-Zxz'];
  await execOutput('dpkg-deb', ['--root-owner-group', ...compression, '--build', directory, `${stem}.deb`]);
}

/** Writes `STEM.tar.gz`, whose `ruche/install.sh` installs under /usr/local. */
export async function buildTarball(contents: Contents, target: Target): Promise<void> {
  const top = join(target.directory, 'ruche');
  writeCommonFiles(join(top, 'files'), contents, 'site-functions');
  if (contents.runc) writeRunc(contents.runc, join(top, 'files/lib/ruche'), '/usr/local/lib/ruche');
  writeFiles(top, 0o644, {
    'files/lib/systemd/system/ruche.service': template('ruche.service', { PREFIX: '/usr/local' }),
    'files/lib/systemd/system/gdnsd.service.d/ruche.conf': template('gdnsd.conf'),
    'files/share/doc/ruche/LICENSE': readFileSync('LICENSE'),
  });
  writeFiles(top, 0o755, {
    'install.sh': template('install.sh'),
    'files/lib/ruche/uninstall.sh': template('uninstall.sh'),
  });
  await packTarball(target, ['ruche']);
}

/** Writes `STEM.tar.gz` with the named entries of the target's directory. */
export async function packTarball({ directory, stem, fast }: Target, names: readonly string[]): Promise<void> {
  const options = ['--owner=0', '--group=0', '--sort=name', `--use-compress-program=gzip -${fast ? 1 : 6}`];
  await execOutput('tar', [...options, '-cf', `${stem}.tar.gz`, '-C', directory, ...names]);
}

export function componentsOf({ runtime, libraries, runc }: Contents): Component[] {
  return [readComponent(runtime), ...libraries, ...(runc?.components ?? [])];
}

function writeCommonFiles(prefix: string, contents: Contents, zshFolder: string): void {
  const { completionScripts } = contents;
  const components = componentsOf(contents);
  writeFiles(prefix, 0o755, {
    'bin/ruche': template('ruche'),
    'lib/ruche/docker': template('docker'),
    'lib/ruche/host-setup': template('host-setup'),
    'lib/ruche/node': readFileSync(join(contents.runtime, 'bin/node')),
  });
  writeFiles(prefix, 0o644, {
    // The interpreter line names the system's Node.js, which the package does not use.
    'lib/ruche/ruche.mjs': readFileSync(contents.program, 'utf8').replace(/^#!.*/, ''),
    [`lib/ruche/${ARCHIVE_NAME}`]: readFileSync(join(dirname(contents.program), ARCHIVE_NAME)),
    'share/man/man1/ruche.1.gz': gzip(contents.manPage),
    'share/bash-completion/completions/ruche': `${completionScripts.bash}\n`,
    'share/fish/vendor_completions.d/ruche.fish': `${completionScripts.fish}\n`,
    [`share/zsh/${zshFolder}/_ruche`]: `#compdef ruche\n${completionScripts.zsh}\n_ruche "$@"\n`,
    'share/doc/ruche/NEWS.gz': gzip(readFileSync('CHANGELOG.md', 'utf8')),
    'share/doc/ruche/third-party-licenses.txt': formatLicenses(components),
    'share/doc/ruche/sbom.cdx.json': formatSbom(contents.version, components),
  });
}

function writeFiles(directory: string, mode: number, files: Record<string, string | Uint8Array>): void {
  for (const [name, data] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), data, { mode });
  }
}

/** Reads a file of packaging/ and replaces each `@NAME@`. */
export function template(name: string, values: Record<string, string> = {}): string {
  return readFileSync(join('packaging', name), 'utf8').replace(/@([A-Z]+)@/g, (all, key: string) => values[key] ?? all);
}

function gzip(text: string): Buffer {
  return gzipSync(text, { level: 9 });
}
