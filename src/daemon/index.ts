/**
 * The composition root. It reads the configuration, wires the packages together, starts and stops them, and handles
 * signals. It makes no decisions about services, tasks or nodes.
 */

export { type Configuration, type FlagValues, readConfiguration, readSettings } from './configuration.ts';
export { daemonError } from './errors.ts';
export { createLog } from './log.ts';
export { restoreOnHost } from './restore.ts';
export { type RunOptions, runDaemon } from './run.ts';
export { systemEnvironment } from './system.ts';
