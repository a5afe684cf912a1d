/**
 * The agent runs a node's tasks. It receives assignments from any manager, drives each task through its states on the
 * container engine, and reports task status. The task state machine, container planning and reconciliation are pure
 * functions; the other modules perform their I/O.
 *
 * Invariants:
 * - Each task has one state machine, one step in flight, and at most one container. Its observed state never regresses.
 * - Assignments older than those already applied are rejected and stop no tasks.
 * - Assignments are persisted before they are acknowledged. A terminal state is persisted before it is reported.
 * - Statuses are delivered at least once.
 * - Containers outlive this process. The agent finds them again by label and runs its tasks even without a manager.
 * - Secrets and registry credentials are never written to the agent's state file.
 */
export { type Agent, type AgentOptions, createAgent, type FinishedTask } from './agent.ts';
export type { AnonymousVolumes, RemovedContainer } from './container/anonymous-volumes.ts';
export { readinessCommand } from './container/database-check.ts';
export { withServiceDiscovery } from './container/dns-config.ts';
export { bindSources } from './container/host-config.ts';
export { configuredPorts, portsPublishedByNode, publishedPorts } from './container/host-ports.ts';
export type { MountRequest, ProjectMounts } from './container/project-mounts.ts';
export { checkStackVolume } from './container/volume-config.ts';
export type { ContainerWithDevices } from './dependencies.ts';
export {
  type AgentLog,
  type AgentNetwork,
  type AgentStateStorage,
  type CheckVolume,
  type DataPlane,
  type FindDatabases,
  type FindUnmountedDisk,
  type NetworkStatus,
  noNetwork,
  type ProbeRequest,
  type ProbeResult,
  type Prober,
  type StopStandIns,
  type TaskFile,
  type TaskFiles,
  type TaskNetwork,
} from './dependencies.ts';
export { agentError } from './errors.ts';
export type { ProbeCounts } from './probes/task-probes.ts';
export { AssignmentCache, type AssignmentMarks } from './session/assignment-cache.ts';
export type { SessionClusterInfo } from './session/session.ts';
export { SessionLoop } from './session/session-loop.ts';
export { StatusOutbox } from './session/status-outbox.ts';
export { fileStateStorage } from './state/storage.ts';
export type { StandIn, StandInRequest } from './task/stand-in.ts';
export { DRAIN_TIMEOUT_MS } from './task/state-machine.ts';
export type { TaskImage } from './task/step-runner.ts';
