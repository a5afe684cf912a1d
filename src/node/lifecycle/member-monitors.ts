import type { Agent } from '../../agent/index.ts';
import { findOutdated } from '../../diagnostics/index.ts';
import { type TrafficReading, UsageArchive } from '../../history/index.ts';
import type { NodeId, RecordingErrors } from '../../model/index.ts';
import { engineCheck, runtimeChecks, startsCheck } from '../conditions/checks.ts';
import { diskCheck } from '../conditions/disk-check.ts';
import { ConditionMonitor, toOneLine } from '../conditions/monitor.ts';
import { PeerReport } from '../conditions/peer-report.ts';
import { RequirementReport } from '../conditions/requirement-report.ts';
import { NodeDevices } from '../devices/node-devices.ts';
import type { DiskReport } from '../disk/disk-monitor.ts';
import { type NodeDisk, startNodeDisk } from '../disk/node-disk.ts';
import { connectPreviewCalls, type PreviewCalls } from '../disk/preview-calls.ts';
import type { MemberContext } from '../member-context.ts';
import { UsageExchange } from '../usage/exchange.ts';
import { GrowthMonitor } from '../usage/growth-monitor.ts';
import { type TaskContainer, type UsageReading, UsageSampler } from '../usage/sampler.ts';
import type { MemberConnections } from './member-connections.ts';
import type { MemberImages } from './member-images.ts';

export interface MemberMonitorsOptions {
  readonly context: MemberContext;
  readonly nodeId: NodeId;
  readonly connections: MemberConnections;
  readonly usageDirectory: string;
  readonly readTraffic: () => Promise<readonly TrafficReading[]>;
  /** Returns the agent, once it has started. */
  readonly agent: () => Agent | undefined;
}

/** Watches a member's own node: its disks, devices and conditions, the peers that it cannot reach and its resource usage. */
export class MemberMonitors {
  readonly usage: UsageExchange;
  readonly devices: NodeDevices;
  readonly growth: GrowthMonitor;
  readonly #options: MemberMonitorsOptions;
  readonly #archive: UsageArchive;
  readonly #sampler: UsageSampler;
  readonly #conditions: ConditionMonitor;
  readonly #peerReport: PeerReport;
  readonly #requirements: RequirementReport;
  readonly #previewCalls: PreviewCalls;
  #disk: NodeDisk | undefined;
  #unwatchPool: (() => void) | undefined;

  constructor(options: MemberMonitorsOptions) {
    const { context, nodeId, connections, agent } = options;
    const { clock } = context;
    this.#options = options;
    this.#archive = new UsageArchive(options.usageDirectory, context.log);
    this.#sampler = new UsageSampler({
      ...context,
      archive: this.#archive,
      readTraffic: options.readTraffic,
      containers: () => agent()?.runningContainers() ?? [],
      disks: () => this.diskReport?.usage.values() ?? [],
    });
    this.growth = new GrowthMonitor({
      ...context,
      archive: this.#archive,
      disks: () => this.diskReport?.usage ?? new Map(),
      volumes: context.node.volumes,
      mountedVolumes: () => (agent()?.runningContainers() ?? []).flatMap(volumesOf),
      onChange: () => agent()?.checkDescription(),
    });
    this.usage = new UsageExchange({
      clock,
      nodeId,
      peers: connections.peers,
      history: this.#sampler.history,
      traffic: this.#sampler.traffic,
      archive: this.#archive,
      manager: () => connections.manager,
    });
    this.#conditions = new ConditionMonitor({ ...context, onChange: () => agent()?.checkDescription() });
    this.devices = new NodeDevices({ ...context, onChange: () => agent()?.checkDescription() });
    this.#requirements = new RequirementReport({
      ...context,
      check: findOutdated,
      onChange: () => agent()?.checkDescription(),
    });
    this.#previewCalls = connectPreviewCalls(connections, nodeId, context.random);
    this.#peerReport = new PeerReport(clock, () => context.node.network.status.unreachablePeers());
  }

  get diskReport(): DiskReport | undefined {
    return this.#disk?.monitor.report;
  }

  get conditions(): ConditionMonitor['conditions'] {
    return this.#conditions.conditions;
  }

  get unreachablePeers(): PeerReport['current'] {
    return this.#peerReport.current;
  }

  get recordingErrors(): RecordingErrors | undefined {
    const { taskLogs } = this.#options.context.node;
    const [logs, usage] = [taskLogs?.archive.error ?? taskLogs?.access.error, this.#archive.writeError];
    if (logs === undefined && usage === undefined) return undefined;
    return {
      ...(logs !== undefined && { Logs: toOneLine(logs) }),
      ...(usage !== undefined && { Usage: toOneLine(usage) }),
    };
  }

  get unmetRequirements(): readonly string[] {
    return this.#requirements.unmet;
  }

  get poolProblem(): string | undefined {
    const problem = this.#options.context.pool?.problem;
    return problem === undefined ? undefined : toOneLine(problem);
  }

  get poolWarning(): string | undefined {
    const { copies, pool } = this.#options.context;
    const warning = copies?.warning ?? pool?.warning;
    return warning === undefined ? undefined : toOneLine(warning);
  }

  readUsage(): Promise<UsageReading> {
    return this.#sampler.read();
  }

  /** Call this before the agent starts, because the agent's first description of the node includes the disk pressure. */
  async watchDisk(images: Pick<MemberImages, 'isNeeded' | 'reclaimCopies'>): Promise<NodeDisk> {
    const { context, agent } = this.#options;
    this.#disk = await startNodeDisk(context, {
      isNeeded: (query) => images.isNeeded(query),
      oldRevisions: (needsSpace, signal) => images.reclaimCopies(needsSpace, signal),
      previewCalls: this.#previewCalls,
      finishedTasks: () => agent()?.finishedTasks() ?? [],
      onChange: () => agent()?.checkDescription(),
    });
    return this.#disk;
  }

  /** Call this before the agent starts. An engine that stores nothing runs no real containers, so it has no devices. */
  async watchDevices(): Promise<void> {
    if (this.#options.context.node.storage !== undefined) await this.devices.start();
  }

  watchConditions(agent: Agent): void {
    const { node, configuration } = this.#options.context;
    const own = [configuration.stateDirectory, configuration.runDirectory];
    this.#conditions.start([
      ...(node.storage === undefined ? [] : [diskCheck({ own, engine: node.storage.directories })]),
      engineCheck(node.engine),
      ...runtimeChecks(node),
      startsCheck(agent, this.#conditions),
    ]);
    this.#unwatchPool = this.#options.context.pool?.monitor.onChange(() => agent.checkDescription());
    this.#peerReport.start(() => agent.checkDescription());
    // An engine that stores nothing runs no real containers, so it needs nothing from the host.
    if (node.storage !== undefined) void this.#requirements.run();
  }

  startSampling(): void {
    void this.#sampler.run();
    void this.growth.run();
  }

  /** Stops everything except the disk monitor, which runs until the tasks have stopped. */
  stopChecks(): void {
    this.#sampler.stop();
    this.growth.stop();
    this.#conditions.stop();
    this.#unwatchPool?.();
    this.#peerReport.stop();
    this.#requirements.stop();
    this.devices.stop();
  }

  /** Stops the disk monitor, and stores the last usage samples. */
  async close(): Promise<void> {
    await Promise.all([this.#disk?.stop(), this.#archive.close()]);
  }
}

function volumesOf({ spec }: TaskContainer): string[] {
  return (spec.ContainerSpec?.Mounts ?? []).flatMap(({ Type, Source }) => (Type === 'volume' && Source) || []);
}
