import { createHash } from 'node:crypto';
import { mkdir, readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { succeed, succeedOnline } from '../command.ts';
import { TEST_TIMEOUT_MS } from '../timing.ts';

const CACHE_DIRECTORY = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'ruche', 'recipes');
const SCRIPT = 'test/support/recipe/base-image.sh';

/** Returns the path of an archive with the packages that the recipe's Dockerfile names. The first call downloads about 130 MB. */
export async function packDebian(): Promise<string> {
  const dockerfile = await readFile('recipes/postgres/Dockerfile', 'utf8');
  const packages = /--no-install-recommends \\\n +(.+) \\/.exec(dockerfile)?.[1]?.replaceAll(' ', ',');
  if (packages === undefined) throw new Error("the recipe's Dockerfile has no list of packages");
  const digest = createHash('sha256')
    .update(packages)
    .update(await readFile(SCRIPT))
    .digest('hex');
  const archive = join(CACHE_DIRECTORY, `debian-${digest.slice(0, 12)}.tar`);
  await mkdir(CACHE_DIRECTORY, { recursive: true });
  await succeedOnline('flock', [CACHE_DIRECTORY, 'sh', SCRIPT, archive, packages], { timeoutMs: TEST_TIMEOUT_MS });
  return archive;
}

/** Gives a daemon the base image of the PostgreSQL recipe. */
export async function importDebian(socket: string): Promise<void> {
  await succeed('docker', ['-H', `unix://${socket}`, 'import', await packDebian(), 'debian:trixie-slim']);
}

/** Gives a daemon the base images of the tutorial's shop. */
export async function importShopImages(socket: string): Promise<void> {
  const script = `ruche() { '${process.execPath}' '${resolve('dist/ruche.mjs')}' "$@"; }; . "$0"`;
  const options = { env: { DOCKER_HOST: `unix://${socket}` }, timeoutMs: TEST_TIMEOUT_MS };
  await succeedOnline('sh', ['-c', script, resolve('examples/shop/offline/pack.sh')], options);
}
