import type { Command } from 'commander';
import { RucheError } from '../../base/index.ts';
import { fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import type { PayloadKind } from '../../model/index.ts';
import { COMMAND } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { followOperation, reportOperation } from '../shared/follow/operation.ts';
import { print, printable, writeError } from '../shared/output.ts';
import { applicationCliError } from './errors.ts';
import { readPayload, registerPayloadCommands } from './shared-objects.ts';

interface RotateFlags extends ConnectionOptions {
  readonly detach?: true;
  readonly rollback: boolean;
}

/** Registers `ruche secret` and `ruche config`. */
export function registerSecretsAndConfigs(program: Command): void {
  for (const kind of ['secret', 'config'] as const) {
    const parent = program.command(kind).description(`Create, list, rotate and remove ${kind}s`);
    registerPayloadCommands(parent, kind);
    if (kind === 'config') parent.addHelpText('after', `\nTo check a Compose file, run: ${COMMAND.deploy} --offline`);
    withConnection(parent.command('rotate'))
      .description(
        `Give a ${kind} new content, and update its services. If that breaks one of them, the old content returns, and the exit status is 1`,
      )
      .argument(`<${kind}>`, `Name of the ${kind}, or of one of its versions`)
      .argument('<file>', 'File with the new content, or - for standard input')
      .option('-d, --detach', 'Do not wait until the tasks have been replaced')
      .option('--no-rollback', 'Keep the new content even if it breaks a service')
      .action((name: string, file: string, flags: RotateFlags) => rotate(kind, name, file, flags));
  }
}

async function rotate(kind: PayloadKind, name: string, file: string, flags: RotateFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const content = await readPayload(kind, file);
  const body = { Data: content.toString('base64'), SkipsRollback: !flags.rollback };
  const result = await fetchApi(daemon, v1(`POST /${kind}s/{id}/rotate`, { id: name, body })).catch(
    (cause: unknown) => {
      const isUnanswered = cause instanceof RucheError && cause.code === 'daemon-unreachable';
      throw isUnanswered ? applicationCliError('rotation-unknown', { cause }) : cause;
    },
  );
  print(printable(`The ${kind} ${result.Name} has the new content.`));
  for (const warning of result.Warnings) writeError(`Warning: ${printable(warning)}\n`);
  if (result.Services.length === 0) print('No service uses it.');
  for (const { Name, IsJob } of result.Services)
    print(printable(IsJob ? `The job ${Name} gets it with its next run.` : `Updating ${Name}.`));
  if (flags.detach && result.Services.length > 0) return;

  const status = await followOperation(daemon, { ID: result.Operation, Kind: 'rotation' });
  reportOperation('rotation', status);
  if (status.Revision.State === 'rolled-back') print('To use the new content anyway, add --no-rollback.');
}
