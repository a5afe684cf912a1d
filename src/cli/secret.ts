import type { Command } from 'commander';
import { formatList, RucheError } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { type RotationResult, v1 } from '../contract/index.ts';
import type { PayloadKind } from '../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { cliError } from './errors.ts';
import { detachOnInterrupt } from './interrupt.ts';
import { readInventory } from './inventory.ts';
import { paint, print, printable, writeError } from './output.ts';
import { followRollout } from './rollout.ts';
import { waitForResponses } from './service/responses.ts';
import { readRestartPlan, restartInOrder } from './service/restart.ts';
import { hasDependent } from './service/restart-order.ts';
import { readRollout } from './service/wait.ts';
import { readPayload, registerPayloadCommands } from './shared-objects.ts';

/** How long the restart of a dependent service may make no progress. This is the default of `ruche restart`. */
const RESTART_TIMEOUT_SECONDS = 300;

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
        `Give a ${kind} new content, and update its services. Exits with 1 unless all of them then run with it, and respond as before`,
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

  let hasSucceeded = false;
  try {
    hasSucceeded = (await updateServices(daemon, result, flags)) && (flags.detach || (await compare(daemon, result)));
  } finally {
    if (!hasSucceeded) {
      print('Neither a deployment of the unchanged file nor a rollback undoes a rotation.');
      print(printable(`If the new content is wrong, run this with the right one: ruche ${kind} rotate ${name} FILE`));
      process.exitCode = 1;
    }
  }
}

/** Follows the updates, and then restarts the services that depend on them with `restart: true`. Returns whether all succeed. */
async function updateServices(daemon: DaemonAddress, { Services }: RotationResult, { detach }: RotateFlags) {
  const replaced = Services.filter(({ IsJob, IsMounted }) => IsMounted && !IsJob).map(({ Name }) => Name);
  const plan = await readRestartPlan(daemon, await readInventory(daemon, ['service']), { replaced });
  const dependents = plan.steps.map(({ name }) => name);
  const rest = dependents.length === 0 ? '' : printable(`Not restarted: ${formatList(dependents)}`);

  const stopListening = detachOnInterrupt(() => `Detached. The cluster continues the updates. ${rest}`.trimEnd());
  const failed: string[] = [];
  for (const { ID, Name, IsJob } of Services) {
    print(printable(IsJob ? `The job ${Name} gets it with its next run.` : `Updating ${Name}.`));
    const isAwaited = !IsJob && (!detach || hasDependent(plan.dependencies, Name, dependents));
    if (isAwaited && !(await waitForUpdate(daemon, ID))) failed.push(Name);
  }
  stopListening();
  if (failed.length === 0) {
    await restartInOrder(daemon, plan, { detach, timeoutSeconds: RESTART_TIMEOUT_SECONDS });
    return true;
  }
  print(paint('red', printable(`Not all tasks of ${formatList(failed)} run with the new content.`)));
  if (rest !== '') print(rest);
  print(printable(`To investigate, run: ruche explain ${failed[0]}`));
  return false;
}

/** Returns whether the routes and published ports that responded before the rotation still do. */
async function compare(daemon: DaemonAddress, { Responses = [], IsRepeat = false }: RotationResult): Promise<boolean> {
  const { regressions, stillBroken } = await waitForResponses(daemon, Responses, IsRepeat);
  for (const problem of stillBroken) writeError(`Warning: ${printable(problem)}\n`);
  for (const problem of regressions) print(paint('red', printable(problem)));
  return regressions.length === 0;
}

/** Prints the progress of a service's update, and returns whether all its tasks run with the new spec in the end. */
async function waitForUpdate(daemon: DaemonAddress, id: string): Promise<boolean> {
  return followRollout(daemon, { kind: 'update', started: await readRollout(daemon, id) });
}
