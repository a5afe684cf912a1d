// The `ruche` command for laptops and pipelines, as an npm package and as archives that include Node.js.
import { chmodSync, copyFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Plugin } from 'esbuild';
import { execOutput } from '../../src/os/index.ts';
import { bundleClientPackage, NODE_MAJOR } from '../bundle.ts';
import { packTarball, type Target } from './archives.ts';
import { formatLicenses, formatSbom, readComponent, recordLibraries } from './components.ts';

const README = `# ruche-client

The \`ruche\` command for macOS, Windows and Linux. It manages a Ruche cluster from another machine, and it has no daemon.

\`\`\`sh
ruche login https://192.0.2.10:2378 --fingerprint sha256:... -u alice
ruche status
ruche deploy
\`\`\`

In a pipeline, set \`RUCHE_URL\`, \`RUCHE_TOKEN\` and \`RUCHE_FINGERPRINT\` instead of logging in. \`ruche help --all\` lists all commands.
`;

export interface Client {
  readonly version: string;
  /** The path of the bundle. */
  readonly program: string;
  /** The directories of the npm packages in the bundle. */
  readonly libraries: readonly string[];
}

/** Writes the bundle, which is the same for all platforms, to `program`. */
export async function bundleClient(version: string, plugins: readonly Plugin[], program: string): Promise<Client> {
  const found = new Set<string>();
  await bundleClientPackage(program, [...plugins, recordLibraries(found, { skipsUnused: true })]);
  return { version, program, libraries: [...found].sort() };
}

function writeCommonFiles({ version, program }: Client, packages: readonly string[], directory: string): void {
  const components = packages.map(readComponent);
  mkdirSync(directory);
  copyFileSync(program, join(directory, 'ruche.mjs'));
  copyFileSync('LICENSE', join(directory, 'LICENSE'));
  writeFileSync(join(directory, 'THIRD-PARTY-LICENSES'), formatLicenses(components));
  writeFileSync(join(directory, 'sbom.cdx.json'), formatSbom(version, components));
}

/**
 * Writes `STEM.tar.gz`, which packaging/install-client.sh installs.
 *
 * @param runtime The directory of the Node.js runtime.
 */
export async function buildClientArchive(client: Client, runtime: string, target: Target): Promise<void> {
  const { directory } = target;
  writeCommonFiles(client, [runtime, ...client.libraries], directory);
  copyFileSync(join(runtime, 'bin/node'), join(directory, 'node'));
  chmodSync(join(directory, 'node'), 0o755);
  await packTarball(target, readdirSync(directory).sort());
}

/**
 * Writes `ruche-client-VERSION.tgz` to `output`. The package has no dependencies and no install scripts.
 *
 * @param directory A new directory for the package's files.
 */
export async function buildNpmClient(
  client: Client,
  { directory, output }: { readonly directory: string; readonly output: string },
): Promise<void> {
  writeCommonFiles(client, client.libraries, directory);
  const manifest = {
    name: 'ruche-client',
    version: client.version,
    description: 'The ruche command for laptops and pipelines',
    license: 'Apache-2.0',
    bin: { ruche: 'ruche.mjs' },
    engines: { node: `>=${NODE_MAJOR}` },
  };
  writeFileSync(join(directory, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
  writeFileSync(join(directory, 'README.md'), README);
  await execOutput('npm', ['pack', '--loglevel=error', '--pack-destination', resolve(output)], { cwd: directory });
}
