import type { Host, Lab } from './lab.ts';
import { imagesOf, namespaceOf, pathsOf } from './names.ts';

/** Gives its UTS namespace a name, and becomes the command that follows. */
const NAMED = 'echo "$0" > /proc/sys/kernel/hostname && exec "$@"';

/** A command on a host: in its network, under its name. The program that it names becomes the process itself. */
export function hostCommand(lab: Lab, host: Host, command: readonly string[]): readonly string[] {
  const network = `--net=/run/netns/${namespaceOf(lab, host)}`;
  return ['nsenter', network, 'unshare', '--uts', 'sh', '-c', NAMED, host.name, ...command];
}

/** What a host's daemon is told in its configuration file; `common`: what all daemons of this machine are told. */
export function hostConfiguration(lab: Lab, host: Host, common: Readonly<Record<string, unknown>>): string {
  const { socket, state, run, bootIdFile } = pathsOf(lab, host);
  const own = {
    socket,
    stateDirectory: state,
    runDirectory: run,
    bootIdFile,
    sharedImages: imagesOf(lab),
    offerCpus: lab.cpus,
    offerMemoryBytes: lab.memoryBytes,
  };
  return `${JSON.stringify({ ...common, ...own }, undefined, 2)}\n`;
}
