/**
 * Keeps the logs of tasks after their containers are removed, and searches current and past logs, on either engine.
 *
 * - `archive.ts` stores the logs in the embedded engine's format, within a size and an age limit.
 * - `access-logs.ts` stores the requests of the node's HTTP proxy in the same format.
 * - Each search runs in a helper process, so neither its pattern nor its volume can block the daemon.
 */
export { AccessLogs } from './access-logs.ts';
export { LogArchive } from './archive.ts';
export { copyLogBeforeRemoval } from './docker-copy.ts';
export { NodeTaskLogs } from './node-task-logs.ts';
