/**
 * The composition root: reads the configuration, wires the rooms together, starts and stops them, answers signals.
 * Holds no decision of its own about services, tasks or nodes.
 */

export { CONFIGURATION_FILE, type Configuration, type FlagValues, readConfiguration } from './configuration.ts';
export { daemonError } from './errors.ts';
export { restoreHere } from './restore.ts';
export { type ReadyReport, type RunOptions, runDaemon } from './run.ts';
