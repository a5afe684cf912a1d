import { createReadStream, createWriteStream } from 'node:fs';
import { delimiter, dirname } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { Command } from 'commander';
import { formatBytes, formatList, plural } from '../../base/index.ts';
import { fetchApi, uploadTo } from '../../client/index.ts';
import { type CatalogImage, v1 } from '../../contract/index.ts';
import { packImages, type SavedImage, shortId, withSavedImages, writeArchive } from '../../images/index.ts';
import { COMMAND } from '../../model/index.ts';
import { packExample } from '../other/help/examples.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { showLayerProgress, uploadImage } from '../shared/image-upload.ts';
import { requireReadable } from '../shared/input-files.ts';
import { collect, type ListFlags, quietOption } from '../shared/options.ts';
import { alignColumns, printable, printJson, printPlain, writeError, writeOutput } from '../shared/output.ts';
import { applicationCliError } from './errors.ts';

interface StackFlags extends ConnectionOptions {
  readonly stack?: string;
}

interface PackFlags extends ConnectionOptions {
  readonly tag: readonly string[];
  readonly program?: readonly string[];
  readonly change?: readonly string[];
  readonly at: string;
  readonly output?: string;
}

/** Registers the commands for images without a registry. */
export function registerImage(program: Command): void {
  const image = program.command('image').description('Upload, list and create images that need no registry');
  withConnection(image.command('upload [archive]'))
    .summary(`Upload the output of ${COMMAND.dockerSave} to the cluster`)
    .description(
      `Upload the output of ${COMMAND.dockerSave}, from a file or the standard input. Only missing layers are sent`,
    )
    .option('--stack <name>', 'Make the names visible only to this stack')
    .option('-t, --tag <name>', 'Use this name for all images in the archive, which must have different platforms')
    .action(upload);
  withConnection(image.command('ls'))
    .description('List the uploaded images, the built images that services need, and their copies')
    .option('--json', 'Print the result as JSON')
    .addOption(quietOption())
    .action(list);
  withConnection(image.command('rm <name>'))
    .description('Remove an uploaded name. Services keep the images that they need')
    .option('--stack <name>', 'Stack that has the name')
    .action(remove);
  withConnection(image.command('pack <folder>'))
    .description(
      'Create an image from a folder and, optionally, executables from this host with their shared libraries',
    )
    .requiredOption('-t, --tag <name>', 'Image name in name:tag format (repeatable)', collect)
    .option('-p, --program <name>', 'Host executable to include as /bin/NAME, by name or path (repeatable)', collect)
    .option(
      '-c, --change <instruction>',
      `Dockerfile instruction to apply, as in ${COMMAND.dockerImport} --change (repeatable)`,
      collect,
    )
    .option('--at <directory>', 'Destination of the folder inside the image', '/')
    .option(
      '-o, --output <file>',
      `Write an archive for ${COMMAND.dockerLoad} to a file, or - for stdout, instead of loading the image`,
    )
    .addHelpText('after', packExample)
    .action(pack);
}

async function pack(folder: string, flags: PackFlags): Promise<void> {
  const { tag: names, program: programs = [], change: changes = [], at: destination, output } = flags;
  // Fall back to the Node.js that runs Ruche if there is none on the PATH.
  const searchPath = [process.env.PATH, dirname(process.execPath)].join(delimiter);
  const archive = writeArchive(await packImages({ folder, destination, programs, searchPath }, [{ names, changes }]));
  if (output === undefined) {
    const daemon = await resolveDaemon(flags);
    writeOutput(await uploadTo(daemon, '/images/load?quiet=1', archive));
  } else await pipeline(archive, output === '-' ? process.stdout : createWriteStream(output));
}

async function upload(file: string | undefined, flags: StackFlags & { readonly tag?: string }): Promise<void> {
  if (file === undefined && process.stdin.isTTY) throw applicationCliError('upload-needs-archive');
  const daemon = await resolveDaemon(flags);
  const isPiped = file === undefined || file === '-';
  if (!isPiped) await requireReadable('file', file);
  const archive = isPiped ? process.stdin : createReadStream(file);
  // An interrupt must not leave the unpacked archive behind.
  const interrupted = new AbortController();
  const { signal } = interrupted;
  process.once('SIGINT', () => interrupted.abort(applicationCliError('upload-interrupted')));
  await withSavedImages(addAbortSignal(signal, archive), signal, async (saved) => {
    for (const [name, images] of groupByName(saved, flags.tag)) {
      const result = await uploadImage(daemon, {
        name,
        stack: flags.stack,
        images,
        signal,
        onProgress: showLayerProgress,
      });
      const layerCount = new Set(images.flatMap(({ layers }) => layers.map(({ diffId }) => diffId))).size;
      const sentBytes = result.sentLayers.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      const sent = `sent ${result.sentLayers.length} of ${plural(layerCount, 'layer')} (${formatBytes(sentBytes)})`;
      writeOutput(`Uploaded ${name}: ${sent}\n`);
      for (const { ID, Platform } of result.images) writeOutput(`  ${Platform} ${ID}\n`);
      for (const line of failureLines(result.images)) writeError(`Warning: ${line}\n`);
    }
  });
}

function groupByName(images: readonly SavedImage[], tag: string | undefined): Map<string, SavedImage[]> {
  const groups = new Map<string, SavedImage[]>();
  for (const image of images) {
    const names = tag === undefined ? image.names : [tag];
    if (names.length === 0) throw applicationCliError('upload-needs-name', { id: shortId(image.id) });
    for (const name of names) groups.set(name, [...(groups.get(name) ?? []), image]);
  }
  return groups;
}

function failureLines(images: readonly CatalogImage[]): string[] {
  return images.flatMap(({ Name, Failures }) =>
    Failures.map(({ Node, Reason }) => printable(`${Node} has no copy of ${Name}: ${Reason}`)),
  );
}

async function list(flags: ConnectionOptions & ListFlags): Promise<void> {
  const images = await fetchApi(await resolveDaemon(flags), v1('GET /images'));
  if (flags.json) return printJson(images);
  if (flags.quiet) return printPlain(...images.map(({ Name }) => Name));
  const rows = images.map((image) => [
    image.Name,
    image.Stack ?? '',
    shortId(image.ID),
    image.Platform ?? '',
    image.SizeBytes === undefined ? '' : formatBytes(image.SizeBytes),
    formatList(image.Copies) || 'none',
    formatList(image.Services),
  ]);
  const header = ['NAME', 'STACK', 'IMAGE ID', 'PLATFORM', 'SIZE', 'COPIES', 'SERVICES'];
  writeOutput(`${[...alignColumns([header, ...rows]), ...failureLines(images)].join('\n')}\n`);
}

async function remove(name: string, flags: StackFlags): Promise<void> {
  const query = { name, stack: flags.stack };
  await fetchApi(await resolveDaemon(flags), v1('DELETE /images', { query }));
  writeOutput(`Removed ${name}\n`);
}
