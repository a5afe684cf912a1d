import type { Command } from 'commander';
import { formatList, RucheError } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { v1 } from '../contract/index.ts';
import type { PayloadKind } from '../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { cliError } from './errors.ts';
import { detachOnInterrupt } from './interrupt.ts';
import { paint, print, printable, writeError } from './output.ts';
import { followRollout } from './rollout.ts';
import { readRollout } from './service/wait.ts';
import { readPayload, registerPayloadCommands } from './shared-objects.ts';

interface RotateFlags extends ConnectionOptions {
  readonly detach?: true;
}

/** Registers `ruche secret` and `ruche config`. */
export function registerSecretsAndConfigs(program: Command): void {
  for (const kind of ['secret', 'config'] as const) {
    const parent = program.command(kind).description(`Create, list, rotate and remove ${kind}s`);
    registerPayloadCommands(parent, kind);
    if (kind === 'config') parent.addHelpText('after', '\nTo check a Compose file, run: ruche deploy --offline');
    withConnection(parent.command('rotate'))
      .description(
        `Give a ${kind} new content, and update its services. Exits with 1 unless all of them then run with it`,
      )
      .argument(`<${kind}>`, `Name of the ${kind}, or of one of its versions`)
      .argument('<file>', 'File with the new content, or - for standard input')
      .option('-d, --detach', 'Do not wait until the tasks have been replaced')
      .action((name: string, file: string, flags: RotateFlags) => rotate(kind, name, file, flags));
  }
}

async function rotate(kind: PayloadKind, name: string, file: string, flags: RotateFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const content = await readPayload(file);
  const body = { Data: content.toString('base64') };
  const result = await fetchApi(daemon, v1(`POST /${kind}s/{id}/rotate`, { id: name, body })).catch(
    (cause: unknown) => {
      const isUnanswered = cause instanceof RucheError && cause.code === 'daemon-unreachable';
      throw isUnanswered ? cliError('rotation-unknown', { cause }) : cause;
    },
  );
  print(printable(`The ${kind} ${result.Name} has the new content.`));
  for (const warning of result.Warnings) writeError(`Warning: ${printable(warning)}\n`);
  if (result.Services.length === 0) print('No service uses it.');

  const stopListening = detachOnInterrupt(() => 'Detached. The cluster continues the updates.');
  const failed: string[] = [];
  for (const { ID, Name, IsJob } of result.Services) {
    print(printable(IsJob ? `The job ${Name} gets it with its next run.` : `Updating ${Name}.`));
    if (!IsJob && !flags.detach && !(await waitForUpdate(daemon, ID))) failed.push(Name);
  }
  stopListening();
  if (failed.length === 0) return;
  print(paint('red', printable(`Not all tasks of ${formatList(failed)} run with the new content.`)));
  print(printable(`To investigate, run: ruche explain ${failed[0]}`));
  print(`Later deployments use the new content too. If it is wrong, rotate the ${kind} again.`);
  process.exitCode = 1;
}

/** Prints the progress of a service's update, and returns whether all its tasks run with the new spec in the end. */
async function waitForUpdate(daemon: DaemonAddress, id: string): Promise<boolean> {
  return followRollout(daemon, { kind: 'update', started: await readRollout(daemon, id) });
}
