/**
 * Operating system services: crash-safe files, system calls, the boot ID, child processes and helper programs.
 * - After a crash, a file written with `replaceFile` has either its old or its new content.
 * - This is the only package that imports `node:child_process` or `node:ffi`, or starts worker threads.
 */

export { batched } from './batched.ts';
export { readBoot } from './boot.ts';
export { ignoreMissing, pidsInCgroups, tryKillAll, tryRemoveCgroups } from './cgroups.ts';
export { systemClock } from './clock.ts';
export {
  type DiskThresholds,
  type DiskUsage,
  findShortage,
  isDiskFull,
  measureDisk,
  type ReclaimSpace,
  reclaimSpaceForRetry,
  spareBytes,
} from './disk-space.ts';
export { type Distribution, packageCommand, parseDistribution, readDistribution } from './distribution.ts';
export { renameDurably, replaceFile, replaceFileWithoutSync, syncDirectory } from './durable.ts';
export { osError } from './errors.ts';
export {
  type ChildProcess,
  type ChildProcessByStdio,
  describeExit,
  ExecError,
  type ExecOptions,
  type ExecResult,
  exec,
  execOutput,
  MAX_OUTPUT_BYTES,
  spawn,
  waitForExit,
} from './exec.ts';
export { runOnExit } from './exit-guard.ts';
export { heapUsagePercent } from './heap-usage.ts';
export {
  type BundledHelpers,
  findHelperProcesses,
  HELPER_ENTRIES,
  type HelperProgram,
  helperArguments,
  helperProgram,
  notifyReady,
  releaseHelper,
  shareHelperWithThreads,
  startHelperProcess,
  startHelperThread,
  waitUntilReady,
} from './helper-programs.ts';
export { HelperSupervisor, serveRequests } from './helper-supervisor.ts';
export {
  FIRST_TASK_FD,
  reportProgress,
  runTask,
  serveTask,
  type TaskChannel,
  type TaskOptions,
  type TaskOutput,
} from './helper-task.ts';
export { isListeningOn, isRoutedToContainer, readRoutes } from './host-network.ts';
export {
  type DirectoryIdentity,
  identifyHostDirectory,
  isEmptyHostDirectory,
  makeHostDirectory,
  readHostFile,
  readHostLink,
  requireResponsivePath,
  resolveHostPath,
  statHostPath,
} from './host-paths.ts';
export { type Jail, type JailMount, jailCommand } from './jail.ts';
export { parseListener, reachablePorts, readListeners } from './listeners.ts';
export { ALLOCATOR_ENVIRONMENT, reclaimMemory } from './memory.ts';
export { withoutOomProtection } from './oom.ts';
export { killSession } from './process-tree.ts';
export {
  errorCode,
  findByArgument,
  findByArguments,
  identify,
  ifExists,
  isAlive,
  isAliveSync,
  isBeforeExec,
  killNow,
  type ProcessIdentity,
  processArguments,
  processName,
  readIfExists,
  sendSignal,
  undefinedIfNotFound,
} from './processes.ts';
export { fetchThroughProxy, proxyVariables } from './proxy.ts';
export { removeTree } from './remove-tree.ts';
export {
  defectOf,
  findProgram,
  inspectProgram,
  installCommand,
  localProgramHost,
  missingProgramError,
  PROGRAM_REQUIREMENTS,
  type ProgramHost,
  type ProgramName,
  requireProgram,
} from './requirements.ts';
export { findRunc, parseRuncVersion, type RuncProgram } from './runc.ts';
export { readScript, SCRIPT_NAMES } from './scripts.ts';
export { findExecutable, findOnPath } from './search-path.ts';
export { type Retention, SegmentedFile } from './segmented-file.ts';
export { parseSignal } from './signals.ts';
export { streamProgram } from './stream-program.ts';
export { ipAddressBytes } from './syscalls/addresses.ts';
export {
  bindMountSync,
  makeSpecialFileSync,
  readAttributeSync,
  tryLock,
  waitForLock,
  writeAttributeSync,
} from './syscalls/files.ts';
export { attachMountSync, changeMountSync, cloneMountSync, forbidClonesSync, mountSync } from './syscalls/mounts.ts';
export { inNewNamespaces, withFileSystemId } from './syscalls/namespaces.ts';
export { SystemCallError } from './syscalls/native.ts';
export { kernelNetlink, type Netlink } from './syscalls/netlink.ts';
export type { LinkKind, NetlinkRequest, NewLink } from './syscalls/netlink-requests.ts';
export { detachIfMounted, NAMESPACE_DIRECTORY } from './syscalls/network-namespaces.ts';
export type { RecordedTable } from './syscalls/nftables.ts';
export { openPipe } from './syscalls/pipes.ts';
export { type FilterInstruction, NativeSocket, type SocketOptions } from './syscalls/socket.ts';
export { Terminal, TerminalReceiver } from './syscalls/terminal.ts';
export {
  findInodeFlags,
  findNextExtent,
  openInNetwork,
  readAttribute,
  readGenerations,
  sampleExtents,
} from './syscalls/thread.ts';
export { runCommand, TOOL_ENVIRONMENT, TOOL_TIMEOUT_MS } from './tools.ts';
export {
  createUserNamespace,
  findUserNamespaceObstacle,
  ID_MAPPING,
  NAMESPACE_RLIMITS,
  type NamespaceQuota,
} from './user-namespaces.ts';
