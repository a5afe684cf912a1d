/**
 * Keeps the logs of tasks after their containers are removed, and searches current and past logs, on either engine.
 *
 * - `archive.ts` stores the logs in the embedded engine's format, within a size and an age limit.
 * - Each search runs in a helper process, so neither its pattern nor its volume can block the daemon.
 */
export { LogArchive } from './archive.ts';
export { copyLogBeforeRemoval } from './docker-copy.ts';
export { NodeTaskLogs } from './node-task-logs.ts';
