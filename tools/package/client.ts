// The npm package with the `ruche` command for laptops and pipelines.
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Plugin } from 'esbuild';
import { execOutput } from '../../src/os/index.ts';
import { bundleClientPackage, CLIENT_NODE_MAJOR } from '../bundle.ts';
import { formatLicenses, formatSbom, recordLibraries } from './components.ts';

const README = `# ruche-client

The \`ruche\` command for macOS, Windows and Linux. It manages a Ruche cluster from another machine, and it has no daemon.

\`\`\`sh
ruche login https://192.0.2.10:2378 --fingerprint sha256:... -u alice
ruche status
ruche deploy
\`\`\`

In a pipeline, set \`RUCHE_URL\`, \`RUCHE_TOKEN\` and \`RUCHE_FINGERPRINT\` instead of logging in. \`ruche --help\` lists all commands.
`;

/**
 * Writes `ruche-client-VERSION.tgz` to `output`. The package has no dependencies and no install scripts.
 *
 * @param directory A new directory for the package's files.
 */
export async function buildNpmClient(
  version: string,
  plugins: readonly Plugin[],
  { directory, output }: { readonly directory: string; readonly output: string },
): Promise<void> {
  mkdirSync(directory);
  const found = new Set<string>();
  await bundleClientPackage(join(directory, 'ruche.mjs'), [...plugins, recordLibraries(found, { skipsUnused: true })]);
  const libraries = [...found].sort();
  const manifest = {
    name: 'ruche-client',
    version,
    description: 'The ruche command for laptops and pipelines',
    license: 'Apache-2.0',
    bin: { ruche: 'ruche.mjs' },
    engines: { node: `>=${CLIENT_NODE_MAJOR}` },
  };
  const files = {
    'package.json': `${JSON.stringify(manifest, undefined, 2)}\n`,
    'README.md': README,
    'THIRD-PARTY-LICENSES': formatLicenses(libraries),
    'sbom.cdx.json': formatSbom(version, libraries),
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  copyFileSync('LICENSE', join(directory, 'LICENSE'));
  await execOutput('npm', ['pack', '--loglevel=error', '--pack-destination', resolve(output)], { cwd: directory });
}
