/**
 * The composition root: reads the configuration, wires the rooms together, starts and stops them, answers signals.
 * Holds no decision of its own about services, tasks or nodes.
 */

export { type BackupContent, readBackup } from '../node/backup/backup.ts';
export { ownerOf } from '../node/runtime/embedded/embedded.ts';
export { CONFIGURATION_FILE, type Configuration, type FlagValues, readConfiguration } from './configuration.ts';
export { restoreHere } from './restore.ts';
export { type ReadyReport, type RunOptions, runDaemon } from './run.ts';
