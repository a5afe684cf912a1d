import { labError } from '../errors.ts';
import { type Host, type Lab, type LabSpec, sharesImages } from './lab.ts';
import { hostNamespace, hostPaths, imagesDirectory } from './names.ts';

/** A shell script that sets the hostname of its UTS namespace and then execs the remaining arguments. */
const SET_HOSTNAME_SCRIPT = 'echo "$0" > /proc/sys/kernel/hostname && exec "$@"';

/** Wraps a command to run with a host's network namespace and hostname. The command keeps the wrapper's PID. */
export function hostCommand(lab: Lab, host: Host, command: readonly string[]): readonly string[] {
  const network = `--net=/run/netns/${hostNamespace(lab, host)}`;
  return ['nsenter', network, 'unshare', '--uts', 'sh', '-c', SET_HOSTNAME_SCRIPT, host.name, ...command];
}

const MOUNT_SRV_SCRIPT = 'mkdir -p "$0" /srv && mount --bind "$0" /srv && exec "$@"';

/** Wraps a user's command to see the host's own `/srv`. A daemon gets it from its configuration, because its mounts must outlive it. */
export function withOwnSrv(lab: Lab, host: Host, command: readonly string[]): readonly string[] {
  return [
    'unshare',
    '--mount',
    '--propagation',
    'slave',
    'sh',
    '-c',
    MOUNT_SRV_SCRIPT,
    hostPaths(lab, host).srv,
    ...command,
  ];
}

/** The configuration keys that the lab sets itself, each with the flag that controls it, if there is one. */
const reservedSettings: Readonly<Record<string, string>> = {
  socket: '',
  stateDirectory: '',
  runDirectory: '',
  bootIdFile: '',
  srvDirectory: '',
  dockerSocket: '',
  hostname: '--names',
  engine: '--engine',
  sharedImages: '--keep-images or --separate-images',
  offerCpus: '--cpus',
  offerMemoryBytes: '--memory',
};

/** @throws {RucheError} `lab-setting-reserved` if the daemon settings have a key that the lab sets itself. */
export function checkDaemonSettings({ daemonSettings = {} }: LabSpec): void {
  for (const [key, flag] of Object.entries(reservedSettings))
    if (key in daemonSettings) throw labError('lab-setting-reserved', { key, flag });
}

/** Returns the configuration file for a host's daemon. `common` contains the settings shared by all lab daemons. */
export function hostConfiguration(lab: Lab, host: Host, common: Readonly<Record<string, unknown>>): string {
  const { socket, state, run, bootIdFile, dockerSocket, srv } = hostPaths(lab, host);
  // A Docker Engine gets the log settings in its own configuration.
  const docker = { engine: 'docker', dockerSocket, logDriver: undefined, logOptions: undefined };
  const hostSettings = {
    socket,
    stateDirectory: state,
    runDirectory: run,
    bootIdFile,
    srvDirectory: srv,
    ...(lab.engine === 'docker' && docker),
    sharedImages: sharesImages(lab) ? imagesDirectory(lab) : undefined,
    offerCpus: lab.cpus,
    offerMemoryBytes: lab.memoryBytes,
  };
  return `${JSON.stringify({ ...common, ...lab.daemonSettings, ...hostSettings }, undefined, 2)}\n`;
}

/**
 * Returns the configuration files of a host's Docker Engine and its containerd. Without its own containerd, the engine
 * would use that of the machine. `owner` names the cgroup of the host's containers.
 */
export function dockerEngineConfiguration(
  lab: Lab,
  host: Host,
  owner: string,
  common: Readonly<Record<string, unknown>>,
): { readonly containerd: string; readonly dockerd: string } {
  const { docker, dockerSocket, run } = hostPaths(lab, host);
  const containerd = [
    'version = 2',
    `root = "${docker}/containerd"`,
    `state = "${run}/containerd"`,
    'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]',
    '[grpc]',
    `address = "${run}/containerd.sock"`,
  ];
  const settings = { ...common, ...lab.daemonSettings };
  const dockerd = {
    hosts: [`unix://${dockerSocket}`],
    containerd: `${run}/containerd.sock`,
    pidfile: `${run}/docker.pid`,
    'data-root': `${docker}/data`,
    'exec-root': `${run}/docker`,
    'exec-opts': ['native.cgroupdriver=cgroupfs'],
    'cgroup-parent': `/${owner}`,
    'insecure-registries': settings.insecureRegistries,
    'registry-mirrors': settings.registryMirrors,
    'log-driver': settings.logDriver,
    'log-opts': settings.logOptions,
  };
  return { containerd: `${containerd.join('\n')}\n`, dockerd: `${JSON.stringify(dockerd, undefined, 2)}\n` };
}
