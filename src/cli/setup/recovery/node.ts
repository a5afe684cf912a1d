/** `ruche node replace`. The cluster restores the data by itself, and this command adds the new machine meanwhile. */
import { messageOf, plural, RucheError } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { describeReplacement, nodeAddCommand, type RecoveryPlan, v1 } from '../../../contract/index.ts';
import { COMMAND, commandOf, inheritedLabels, type Node } from '../../../model/index.ts';
import { getNode, type NodeSettings, type Report } from '../../../provision/index.ts';
import { watchEndpointName } from '../../access/endpoint-names.ts';
import { backUpState } from '../../backups/volume/backup.ts';
import { printable, printPlain } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { volumeCliError } from '../../shared/volumes/errors.ts';
import { warnAboutFormerManager } from '../former-manager.ts';
import { describeMissing, followRecovery, printRecoveryPlan, type UnstableService, warnIfDegraded } from './follow.ts';

/** A service that was failing may only have lacked the data. It gets this long to recover after all others have. */
const FAILING_GRACE_MS = 120_000;
/** While data is missing, the command fails anyway, and the services that need it cannot recover. */
const BLOCKED_GRACE_MS = 15_000;

export interface ReplaceFlags {
  readonly role?: string;
  readonly packages?: string;
  readonly packagesKey?: string;
  readonly advertise?: string;
  readonly force?: true;
  readonly dryRun?: true;
  readonly yes?: true;
}

export interface NewMachine {
  readonly target: string;
  /** Rejects if the machine is unsuitable. Otherwise, returns the function that adds it. */
  check(): Promise<(settings: NodeSettings) => Promise<void>>;
}

export class NodeReplacement {
  /** How to continue if the command ends now. The cluster forgets the role and the labels of the old node, so these lines have them. */
  advice: readonly string[] = [];
  readonly #daemon: DaemonAddress;
  readonly #name: string;
  readonly #flags: ReplaceFlags;
  readonly #report: Report;

  constructor(daemon: DaemonAddress, name: string, flags: ReplaceFlags, report: Report) {
    this.#daemon = daemon;
    this.#name = name;
    this.#flags = flags;
    this.#report = report;
  }

  /** @throws {RucheError} `recovery-incomplete` if data is missing, an affected service does not run, or a step has failed. */
  async run(machine: NewMachine | undefined): Promise<void> {
    const node = await this.#findNode();
    const add = await machine?.check();
    const settings = { role: this.#flags.role ?? node.Spec.Role ?? 'worker', labels: inheritedLabels(node.Spec) };
    printPlan(this.#name, await this.#submit(node.ID, { DryRun: true }), settings, machine);
    await warnAboutFormerManager(this.#daemon, node);
    if (this.#flags.dryRun) return;
    if (!this.#flags.yes) await confirm(`Give up ${this.#name}, with all data that exists only there?`);

    this.advice = [
      `If ${this.#name} is still in "${COMMAND.nodeLs}", run the command again with: --role ${settings.role}`,
    ];
    const reportName = await watchEndpointName(this.#daemon, node);
    const plan = await this.#submit(node.ID, { DryRun: false });
    this.#report(this.#name, 'removed');
    const statusAdvice = `${this.#name} is removed. To see what the cluster still waits for, run: ${commandOf({ Kind: 'show-status' })}`;
    const addAdvice = `To add a machine in its place, run: ${addCommand(settings, this.#flags, machine?.target ?? 'USER@HOST')}`;
    const backupAdvice = plan.CanBackUp
      ? [`When all services are running, run: ${commandOf({ Kind: 'back-up' })}`]
      : [];
    this.advice = [statusAdvice, addAdvice, ...backupAdvice];
    await reportName();

    // One step that fails does not keep the others from running.
    const problems: string[] = [];
    await add?.(settings).then(
      () => (this.advice = [statusAdvice, ...backupAdvice]),
      (error) => problems.push(messageOf(error)),
    );
    const outcome = await this.#awaitServices(plan);
    problems.push(...outcome.problems);
    // The plan has promised to start these replicas on the new machine.
    if (machine !== undefined) problems.push(...outcome.unplaced);
    else printPlain(...outcome.unplaced.map((line) => `Warning: ${line}`));
    if (plan.CanBackUp) await backUpState(this.#daemon).catch((error) => problems.push(messageOf(error)));
    if (problems.length > 0) throw volumeCliError('recovery-incomplete', { problems });

    if (outcome.unplaced.length === 0) await warnIfDegraded(this.#daemon);
    const hadData = plan.Items.length > 0 || (plan.Failovers ?? []).length > 0;
    if (hadData) printPlain('The data is restored, and the services that use it are running.');
    if (machine === undefined) printPlain(`Removed ${this.#name}. ${addAdvice}`);
    else printPlain(`Replaced ${this.#name}. If DNS records point to it, update them.`);
  }

  async #findNode(): Promise<Node> {
    try {
      return await getNode(this.#daemon, this.#name);
    } catch (error) {
      if (error instanceof RucheError && error.code === 'daemon-rejected' && error.params.status === 404)
        this.advice = [
          `If an earlier run has removed it, the cluster restores its data by itself. To follow that, run: ${commandOf({ Kind: 'show-status' })}`,
          `To add the new machine, or to finish adding it, run "${COMMAND.nodeAdd}" with the --role and --label of that plan.`,
        ];
      throw error;
    }
  }

  #submit(id: string, { DryRun }: { readonly DryRun: boolean }): Promise<RecoveryPlan> {
    const body = { DryRun, ...(this.#flags.force && { Force: true }) };
    return fetchApi(this.#daemon, v1('POST /nodes/{id}/recovery', { id, body }), { timeoutMs: 0 });
  }

  /** Waits for everything that can recover with the present nodes, and describes the rest. */
  async #awaitServices({ Services: required, Failing = [] }: RecoveryPlan) {
    const isRequired = ({ Name }: UnstableService) => required?.includes(Name) ?? true;
    const wasFailing = ({ Name }: UnstableService) => Failing.includes(Name);
    const needsNode = ({ Unstable, Unplaced }: UnstableService) => Unplaced === Unstable;
    const follow = (selects: (service: UnstableService) => boolean, timeoutMs?: number) =>
      followRecovery(
        this.#daemon,
        (line) => this.#report('cluster', line),
        (service) => selects(service) && !needsNode(service),
        timeoutMs,
      );

    const afterRestores = await follow(() => false);
    const shortTimeoutMs = afterRestores.Volumes.length > 0 ? BLOCKED_GRACE_MS : undefined;
    const { Volumes, Services } = await follow(isRequired, shortTimeoutMs);
    const unstable = Services.filter(isRequired);
    // Such a service works, with fewer replicas.
    const reduced = unstable.filter((service) => needsNode(service) && service.Unplaced < service.Desired);
    const failing = (await follow(wasFailing, shortTimeoutMs ?? FAILING_GRACE_MS)).Services.filter(wasFailing);
    return {
      unplaced: reduced.map(({ Name, Unplaced }) => `${Name} needs another node for ${plural(Unplaced, 'replica')}`),
      problems: [
        ...describeMissing({ Volumes, Services: unstable.filter((service) => !reduced.includes(service)) }),
        // A site that crashes without its database is among these, so they cannot be dismissed as unrelated.
        ...failing.map(
          ({ Name, Reason }) => `${Name} was failing before this command, and still is: ${printable(Reason)}`,
        ),
      ],
    };
  }
}

function addCommand(settings: NodeSettings, flags: ReplaceFlags, target: string): string {
  const values = { '--packages': flags.packages, '--packages-key': flags.packagesKey, '--advertise': flags.advertise };
  const options = Object.entries(values).flatMap(([option, value]) => (value === undefined ? [] : [option, value]));
  return nodeAddCommand(settings, [...options, target]);
}

function printPlan(name: string, plan: RecoveryPlan, settings: NodeSettings, machine: NewMachine | undefined): void {
  const { steps, warnings } = describeReplacement(plan, { name, ...settings, target: machine?.target });
  const heading = [`Plan: replace ${name}`, ...steps.map((step) => `  ${step}`)];
  printRecoveryPlan(heading, { ...plan, Warnings: warnings });
}
