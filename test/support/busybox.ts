import { chmod, cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { apiCallOk } from './api-call.ts';
import { succeed } from './command.ts';

const folders = 'bin sbin usr/bin usr/sbin etc tmp root proc sys dev var run home'.split(' ');

/**
 * Builds `busybox:latest` from Debian's static busybox and imports it through the Docker API at `socket`. Each alias is
 * added as a tag.
 */
export async function importBusybox(server: { readonly socket: string }, ...aliases: string[]): Promise<void> {
  await importImages(server, { 'busybox:latest': ['CMD ["sh"]'] });
  for (const name of aliases)
    await apiCallOk(server.socket, 'POST', `/images/busybox:latest/tag?${new URLSearchParams(splitReference(name))}`);
}

/** Imports images that share the busybox root file system. `images` maps each name to its Dockerfile instructions. */
export async function importImages(
  { socket }: { readonly socket: string },
  images: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  const archive = await rootArchive();
  for (const [name, instructions] of Object.entries(images)) {
    const query = new URLSearchParams({ fromSrc: '-', ...splitReference(name) });
    for (const change of ['ENV PATH=/bin:/sbin:/usr/bin', ...instructions]) query.append('changes', change);
    const output = String(await apiCallOk(socket, 'POST', `/images/create?${query}`, archive));
    // Errors that occur after the response has started are reported in its body.
    if (output.includes('errorDetail')) throw new Error(`failed to import ${name}: ${output}`);
  }
}

function splitReference(image: string): { repo: string; tag: string } {
  const colon = image.lastIndexOf(':');
  return colon < 0 ? { repo: image, tag: 'latest' } : { repo: image.slice(0, colon), tag: image.slice(colon + 1) };
}

let archive: Promise<Buffer> | undefined;

/** Returns the root file system archive, which is built once per test process. */
export function rootArchive(): Promise<Buffer> {
  archive ??= buildArchive();
  return archive;
}

async function buildArchive(): Promise<Buffer> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-busybox-'));
  try {
    await createRootfs(join(directory, 'root'));
    await succeed('tar', ['-C', join(directory, 'root'), '-cf', join(directory, 'root.tar'), '.']);
    return await readFile(join(directory, 'root.tar'));
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Creates a root file system with all busybox applets and a few users and groups. */
async function createRootfs(root: string): Promise<void> {
  for (const folder of folders) await mkdir(join(root, folder), { recursive: true });
  await chmod(join(root, 'tmp'), 0o1777);
  await cp('/bin/busybox', join(root, 'bin/busybox'));
  const applets = (await succeed('/bin/busybox', ['--list'])).split('\n').filter((applet) => applet !== 'busybox');
  await Promise.all(applets.map((applet) => symlink('busybox', join(root, 'bin', applet))));
  await symlink('/bin/env', join(root, 'usr/bin/env'));
  const users = ['root:x:0:0:root:/root:/bin/sh', 'nobody:x:65534:65534:nobody:/home:/bin/false'];
  const groups = ['root:x:0:', 'wheel:x:10:', 'audio:x:29:', 'nogroup:x:65534:'];
  await writeFile(join(root, 'etc/passwd'), `${users.join('\n')}\n`);
  await writeFile(join(root, 'etc/group'), `${groups.join('\n')}\n`);
}
