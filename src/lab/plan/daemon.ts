import type { Host, Lab } from './lab.ts';
import { hostNamespace, hostPaths, imagesDirectory } from './names.ts';

/** A shell script that sets the hostname of its UTS namespace and then execs the remaining arguments. */
const SET_HOSTNAME_SCRIPT = 'echo "$0" > /proc/sys/kernel/hostname && exec "$@"';

/** Wraps a command to run with a host's network namespace and hostname. The command keeps the wrapper's PID. */
export function hostCommand(lab: Lab, host: Host, command: readonly string[]): readonly string[] {
  const network = `--net=/run/netns/${hostNamespace(lab, host)}`;
  return ['nsenter', network, 'unshare', '--uts', 'sh', '-c', SET_HOSTNAME_SCRIPT, host.name, ...command];
}

/** Returns the configuration file for a host's daemon. `common` contains the settings shared by all lab daemons. */
export function hostConfiguration(lab: Lab, host: Host, common: Readonly<Record<string, unknown>>): string {
  const { socket, state, run, bootIdFile } = hostPaths(lab, host);
  const hostSettings = {
    socket,
    stateDirectory: state,
    runDirectory: run,
    bootIdFile,
    sharedImages: imagesDirectory(lab),
    offerCpus: lab.cpus,
    offerMemoryBytes: lab.memoryBytes,
  };
  return `${JSON.stringify({ ...common, ...hostSettings }, undefined, 2)}\n`;
}
