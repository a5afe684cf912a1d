import { createWriteStream } from 'node:fs';
import { delimiter, dirname } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { Command } from 'commander';
import { uploadTo } from '../client/index.ts';
import { packImages, writeArchive } from '../images/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { collect } from './options.ts';

interface PackFlags extends ConnectionOptions {
  readonly tag: readonly string[];
  readonly program?: readonly string[];
  readonly change?: readonly string[];
  readonly at: string;
  readonly output?: string;
}

const examples = `
Example: package a website together with this host's Node.js:

  ruche image pack site --at /site --program node --tag site:v1 \\
    --change 'ENTRYPOINT ["node", "/site/server.js"]' --change 'EXPOSE 8080' --change 'USER nobody' \\
    --change 'HEALTHCHECK --interval=2s CMD ["node", "/site/check.js"]'

To load the image into another daemon, add: --output - | docker load`;

/** Registers `ruche image pack`, which builds an image without a registry or a Dockerfile. */
export function registerImage(program: Command): void {
  const image = program.command('image').description('Create images (use docker image for all other image operations)');
  withConnection(image.command('pack <folder>'))
    .description(
      'Create an image from a folder and, optionally, executables from this host with their shared libraries',
    )
    .requiredOption('-t, --tag <name>', 'Image name in name:tag format (repeatable)', collect)
    .option('-p, --program <name>', 'Host executable to include as /bin/NAME, by name or path (repeatable)', collect)
    .option(
      '-c, --change <instruction>',
      'Dockerfile instruction to apply, as in docker import --change (repeatable)',
      collect,
    )
    .option('--at <directory>', 'Destination of the folder inside the image', '/')
    .option(
      '-o, --output <file>',
      'Write an archive for docker load to a file, or - for stdout, instead of loading the image',
    )
    .addHelpText('after', examples)
    .action(pack);
}

async function pack(folder: string, flags: PackFlags): Promise<void> {
  const { tag: names, program: programs = [], change: changes = [], at: destination, output } = flags;
  // Fall back to the Node.js that runs Ruche if there is none on the PATH.
  const searchPath = [process.env.PATH, dirname(process.execPath)].join(delimiter);
  const archive = writeArchive(await packImages({ folder, destination, programs, searchPath }, [{ names, changes }]));
  if (output === undefined) {
    const daemon = await resolveDaemon(flags);
    process.stdout.write(await uploadTo(daemon, '/images/load?quiet=1', archive));
  } else await pipeline(archive, output === '-' ? process.stdout : createWriteStream(output));
}
