import { type Command, InvalidArgumentError, Option } from 'commander';
import { messageOf } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type DrainEffect, type ServiceSummary, v1 } from '../../contract/index.ts';
import { COMMAND, commandOf, isInProgress, type Node, nameOf, SSH_LABEL } from '../../model/index.ts';
import { getNode, updateNode } from '../../provision/index.ts';
import { announceManagers, watchEndpointName } from '../access/endpoint-names.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { readInventory } from '../shared/inventory.ts';
import { collect, collectLabel } from '../shared/options.ts';
import { printable, printNote, printPlain } from '../shared/output.ts';
import { confirm } from '../shared/prompt.ts';
import { setupCliError } from './errors.ts';
import { warnAboutFormerManager } from './former-manager.ts';

interface UpdateFlags extends ConnectionOptions {
  readonly availability?: 'active' | 'pause' | 'drain';
  readonly role?: 'worker' | 'manager';
  readonly labelAdd?: Readonly<Record<string, string>>;
  readonly labelRm?: readonly string[];
  readonly yes?: true;
}

/** Registers `ruche node update`, which has the options of `docker node update` but takes several nodes. */
export function registerNodeUpdate(node: Command): void {
  withConnection(node.command('update <node...>'))
    .description('Drain, activate, label, promote or demote nodes')
    .addOption(new Option('--availability <state>', 'Availability of the nodes').choices(['active', 'pause', 'drain']))
    .addOption(new Option('--role <role>', 'Role of the nodes').choices(['worker', 'manager']))
    .option('--label-add <key=value>', 'Set a label (repeatable)', collectNodeLabel)
    .option('--label-rm <key>', 'Remove a label (repeatable)', collect)
    .option('-y, --yes', 'Do not prompt before a drain that leaves tasks without a node or without their data')
    .action(update);
}

/** As in Docker, a key alone sets an empty value. */
function collectNodeLabel(text: string, previous?: Readonly<Record<string, string>>): Record<string, string> {
  if (text === '') throw new InvalidArgumentError('It must not be empty.');
  return collectLabel(text.includes('=') ? text : `${text}=`, previous);
}

async function update(names: readonly string[], flags: UpdateFlags): Promise<void> {
  if ((flags.availability ?? flags.role ?? flags.labelAdd ?? flags.labelRm) === undefined)
    throw setupCliError('node-update-invalid', { reason: `name a change; see: ${COMMAND.nodeUpdate} --help` });
  const daemon = await resolveDaemon(flags);

  // A mistyped name or label must be found before the first node changes.
  const nodes = new Map<string, Node>();
  for (const name of names) {
    const node = await getNode(daemon, name);
    requireLabels(node, flags.labelRm ?? []);
    nodes.set(node.ID, node);
  }

  for (const node of nodes.values()) {
    const name = nameOf('node', node);
    if (flags.availability === 'drain' && node.Spec.Availability !== 'drain') await confirmDrain(daemon, node, flags);
    if (flags.role === 'worker') await warnAboutFormerManager(daemon, node);
    const reportName = flags.role === 'worker' ? await watchEndpointName(daemon, node) : undefined;
    await updateNode(daemon, node.ID, ({ Spec }) => changedSpec(Spec, flags)).catch((cause: unknown) => {
      throw setupCliError('node-update-failed', { name, reason: messageOf(cause) });
    });
    printPlain(`Updated the node ${name}.`);
    await reportName?.();
  }
  if (flags.role === 'manager') {
    const sshTargets = [...nodes.values()].flatMap(({ Spec }) => Spec.Labels?.[SSH_LABEL] ?? []);
    await announceManagers(daemon, sshTargets);
  }
  if (flags.availability === 'drain')
    printPlain(
      `Tasks take a while to leave a drained node. To see where they are, run: ${commandOf({ Kind: 'list-services' })}`,
    );
  if (flags.role !== undefined)
    printPlain(`A change of role takes a moment. To check the managers, run: ${commandOf({ Kind: 'show-status' })}`);
}

function requireLabels(node: Node, keys: readonly string[]): void {
  const missing = keys.find((key) => !Object.hasOwn(node.Spec.Labels ?? {}, key));
  if (missing === undefined) return;
  const reason = `${nameOf('node', node)} has no label ${missing}; to see the labels, run: ${commandOf({ Kind: 'list-node-labels' })}`;
  throw setupCliError('node-update-invalid', { reason });
}

function changedSpec(spec: Node['Spec'], { availability, role, labelAdd, labelRm = [] }: UpdateFlags): Node['Spec'] {
  const keptLabels = Object.entries(spec.Labels ?? {}).filter(([key]) => !labelRm.includes(key));
  return {
    ...spec,
    ...(availability && { Availability: availability }),
    ...(role && { Role: role }),
    Labels: { ...Object.fromEntries(keptLabels), ...labelAdd },
  };
}

/** Warns about the harm that a drain would do, and asks whether to continue. */
async function confirmDrain(daemon: DaemonAddress, node: Node, { yes }: UpdateFlags): Promise<void> {
  const effects = await fetchApi(daemon, v1('GET /nodes/{id}/drain-preview', { id: node.ID }));
  if (effects.length === 0) return;
  const { objects } = await readInventory(daemon, ['service']);
  const services = [...objects.values()].filter((object) => object.Kind === 'service');
  const stacks = await fetchApi(daemon, v1('GET /stacks'));
  const deploying = stacks.flatMap(({ Name, Latest }) => (Latest && isInProgress(Latest.State) ? Name : []));
  const warnings = describeDrainRisks(effects, services, deploying);
  for (const warning of warnings) printNote(`Warning: ${warning}`);
  if (warnings.length > 0 && !yes) await confirm(`Drain ${printable(nameOf('node', node))}?`);
}

/**
 * Names the services that a drain would leave without a node or without their data, and the releases that it would interrupt.
 *
 * @param deploying The names of the stacks whose deployment is in progress.
 */
export function describeDrainRisks(
  effects: readonly DrainEffect[],
  services: ReadonlyArray<Pick<ServiceSummary, 'ID' | 'Name' | 'Stack'>>,
  deploying: readonly string[],
): string[] {
  const serviceOf = (id: string) => services.find(({ ID }) => ID === id);
  const harmful = effects.filter(({ Outcome }) => Outcome === 'pending' || Outcome === 'moves-without-data');
  const stacks = new Set(effects.map(({ ServiceID }) => serviceOf(ServiceID)?.Stack));
  return [
    ...harmful.map(({ ServiceID, Outcome, Reason }) => {
      const effect = Outcome === 'pending' ? 'stops and cannot move' : 'moves without its data';
      return `${serviceOf(ServiceID)?.Name ?? ServiceID} ${effect}: ${Reason}`;
    }),
    ...deploying
      .filter((stack) => stacks.has(stack))
      .map((stack) => `${stack} is being deployed, and the drain can stop a migration halfway; wait for the release`),
  ];
}
