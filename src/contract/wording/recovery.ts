/** The plan for the replacement of a node, for the CLI and the dashboard. This file runs in a browser. */
import { formatList, formatShellArgument, formatTimestamp } from '../../base/index.ts';
import { describeVolumes } from '../../model/wording/index.ts';
import type { RecoveryPlan } from '../recovery.ts';

/** What a node passes on to the machine that replaces it. */
interface NodeSettings {
  readonly role: string;
  readonly labels: Readonly<Record<string, string>>;
}

interface Replacement extends NodeSettings {
  readonly name: string;
  /** The SSH address of the new machine, if one is added. */
  readonly target?: string | undefined;
}

const labelTexts = ({ labels }: NodeSettings) => Object.entries(labels).map(([key, value]) => `${key}=${value}`);

/** @param args Further options, and the SSH address. */
export function nodeAddCommand(settings: NodeSettings, args: readonly string[]): string {
  const labels = labelTexts(settings).flatMap((label) => ['--label', label]);
  return ['ruche', 'node', 'add', '--role', settings.role, ...labels, ...args].map(formatShellArgument).join(' ');
}

/** The steps refer to the plan's `Items`, which the caller lists below them. */
export function describeReplacement(
  plan: RecoveryPlan,
  { name, target, ...settings }: Replacement,
  formatTime: (time: string) => string = formatTimestamp,
): { steps: string[]; warnings: string[] } {
  const { Items, Failovers = [], NeedNode = [], Failing = [], CanBackUp } = plan;
  const labels = labelTexts(settings).join(', ');
  const hasBackups = Items.some(({ Snapshot }) => Snapshot !== undefined);
  const steps = [`Remove ${name} from the cluster.`];
  const warnings = [...plan.Warnings];
  for (const { Volumes, Target, WritesMissingSince } of Failovers)
    steps.push(
      `Use the copy of ${describeVolumes(Volumes)} on the standby ${Target}, which lacks the writes after ${formatTime(WritesMissingSince)}.`,
    );
  if (hasBackups) {
    steps.push('Restore the data below on other nodes.');
    warnings.push(
      "what was written after these backups is lost; other services' data will be newer, and may refer to it",
    );
  }
  if (Items.length + Failovers.length > 0) warnings.push(`the snapshots and the trash on ${name} are lost with it`);
  if (target !== undefined) {
    steps.push(`Add ${target} as a ${settings.role}${labels && `, with the labels ${labels}`}.`);
    if (NeedNode.length > 0) steps.push(`Start the missing replicas of ${formatList(NeedNode)} there.`);
  } else {
    if (NeedNode.length > 0) warnings.push(`the missing replicas of ${formatList(NeedNode)} need a new machine`);
    if (settings.role === 'manager') warnings.push('the cluster lacks a manager until you add or promote one');
  }
  if (CanBackUp) steps.push('Back up the cluster state.');
  if (Failing.length > 0) warnings.push(`these services are failing already: ${formatList(Failing)}`);
  return { steps, warnings };
}
