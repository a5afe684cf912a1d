import { chmod, mkdtemp, writeFile } from 'node:fs/promises';
import { basename, join, posix } from 'node:path';
import { RucheError } from '../../../base/index.ts';
import type { Digest } from '../../../images/index.ts';
import { describeExit, osError, readIfExists, runCommand } from '../../../os/index.ts';
import { readAccounts } from '../containers/accounts.ts';
import { hasUnsafeDev } from '../containers/runtime-guards.ts';
import { defaultCapabilities } from '../security/capabilities.ts';
import { toEndpointRequest } from '../spec/endpoints.ts';
import { mergeEnvironment } from '../spec/environment.ts';
import { type NetworkFiles, networkFiles } from '../spec/network-files.ts';
import { resolveUser } from '../spec/user.ts';
import type { Build } from './build.ts';
import { type BuildahOptions, buildah, limitFlags } from './buildah.ts';
import { buildError } from './errors.ts';
import { receiveLayer, writeImageDirectory } from './exchange.ts';
import { type RunStep, SCRIPT_PATH } from './steps.ts';

const CLEANUP_TIMEOUT_MS = 300_000;
/** The exit status with which buildah reports its own errors. */
const BUILDAH_FAILED = 125;
/** A containers.conf(5) with the capabilities of a container. It takes the place of the node's own file. */
const CONTAINERS_CONF = `[containers]
default_capabilities = ${JSON.stringify(defaultCapabilities)}
`;

/** The network of a build's steps. */
interface StepNetwork {
  /** `host`, `none`, or the path of a namespace. */
  readonly mode: string;
  readonly files: NetworkFiles;
}

/** Runs the `RUN` steps of one build, each in a working container of buildah. */
export class StepRunner {
  readonly #build: Build;
  readonly #hostname: string;
  /** The network is created for the first step that is not cached. */
  #network: Promise<StepNetwork> | undefined;

  constructor(build: Build) {
    this.#build = build;
    this.#hostname = build.id.slice(0, 12);
  }

  /**
   * Runs a step on top of `layers`, and returns its layer as `receiveLayer` does.
   *
   * @throws {RucheError} `build-command-failed` if the command's exit status is not 0.
   */
  async run(layers: readonly Digest[], step: RunStep): ReturnType<typeof receiveLayer> {
    const { engine, options, store, signal } = this.#build;
    // runc would follow a symlink at /dev to the host.
    if (await hasUnsafeDev(store.directories(layers)))
      throw buildError('build-failed', { reason: 'RUN cannot be used, because /dev in the image is not a directory' });
    const directory = await mkdtemp(join(this.#build.directory, 'run-'));
    const container = `${this.#hostname}-${basename(directory)}`;
    const tool: BuildahOptions = { cache: this.#build.cache.root, directory, signal };
    this.#network ??= this.#connect();
    const network = await this.#network;
    const flags = [...(await this.#processFlags(layers, step)), ...(await this.#mountFlags(step, network, directory))];
    await writeFile(join(directory, 'containers.conf'), CONTAINERS_CONF);
    // buildah discards the changes to volumes, as the classic builder does.
    const volumes = Object.keys(step.config.Volumes ?? {}).map((path) => [posix.resolve('/', path), {}]);
    await writeImageDirectory(store, join(directory, 'image'), layers, { Volumes: Object.fromEntries(volumes) });
    const limits = [
      `--cgroup-parent=${engine.cgroups.containerPath(this.#build.id)}`,
      ...limitFlags(),
      ...options.flags,
    ];
    let image: string;
    try {
      // Without --dns=none, buildah would mount its own resolv.conf.
      const from = ['from', '--quiet', '--dns=none', `--name=${container}`, ...limits, `dir:${directory}/image`];
      await this.#build.storageLock.run(() => buildah(from, tool), signal);
      const execute = () => this.#execute([...flags, `--network=${network.mode}`, '--', container], step, tool);
      if (step.mounts.some(({ isExclusive }) => isExclusive)) await this.#build.mountLock.run(execute, signal);
      else await execute();
      image = (await buildah(['commit', '--quiet', '--rm', container], tool)).trim();
    } catch (cause) {
      await buildah(['rm', container], { ...tool, signal: AbortSignal.timeout(CLEANUP_TIMEOUT_MS) }).catch((cause) =>
        engine.log.warn({ build: this.#build.id, cause }, 'failed to remove the container of a build step'),
      );
      throw cause;
    }
    const layout = join(directory, 'layout');
    const push = ['push', '--quiet', '--disable-compression', image, `oci:${layout}`];
    return await receiveLayer(layout, layers, () => buildah(push, tool));
  }

  async #execute(args: readonly string[], { command }: RunStep, tool: BuildahOptions): Promise<void> {
    const runtime = ['--runtime=runc', `--runtime-flag=root=${tool.directory}/runc`];
    try {
      await buildah(['run', ...runtime, ...args, ...command], { ...tool, onOutput: this.#build.write });
    } catch (cause) {
      if (!(cause instanceof RucheError) || cause.code !== 'build-tool-failed') throw cause;
      const { exitCode } = cause.params;
      if (typeof exitCode !== 'number' || exitCode === BUILDAH_FAILED) throw cause;
      throw buildError('build-command-failed', { command: command.join(' '), exitCode });
    }
  }

  /** Returns the flags that give the step the user and the environment that a container of the image would have. */
  async #processFlags(layers: readonly Digest[], { config }: RunStep): Promise<string[]> {
    const { home } = resolveUser(config.User ?? '', [], await readAccounts(this.#build.store.directories(layers)));
    const environment = mergeEnvironment({ hostname: this.#hostname, tty: false, home }, config.Env ?? []);
    return [
      `--hostname=${this.#hostname}`,
      `--user=${config.User || '0'}`,
      `--workingdir=${posix.resolve('/', config.WorkingDir ?? '/')}`,
      ...environment.map((entry) => `--env=${entry}`),
    ];
  }

  /** Returns the flags for the generated files and the cache mounts. Each source is a path of the engine. */
  async #mountFlags({ script, mounts }: RunStep, { files }: StepNetwork, directory: string): Promise<string[]> {
    const generated = {
      '/etc/hosts': files.hosts,
      '/etc/hostname': files.hostname,
      '/etc/resolv.conf': files.resolvConf,
      ...(script !== undefined && { [SCRIPT_PATH]: script }),
    };
    const flags = ['--no-hosts'];
    for (const [target, content] of Object.entries(generated)) {
      const source = join(directory, basename(target));
      await writeFile(source, content);
      await chmod(source, target === SCRIPT_PATH ? 0o755 : 0o644);
      flags.push(`--volume=${source}:${target}`);
    }
    for (const mount of mounts)
      flags.push(
        `--volume=${await this.#build.cache.mountSource(mount)}:${mount.target}:${mount.isReadOnly ? 'ro' : 'rw'}`,
      );
    return flags;
  }

  async #connect(): Promise<StepNetwork> {
    const { id, options, engine } = this.#build;
    const { networking } = engine;
    const hostname = this.#hostname;
    const mode = options.network === 'default' ? (networking?.defaultNetwork ?? 'none') : options.network;
    const settings = {
      ...{ hostname, domainname: '', addresses: [], extraHosts: options.extraHosts, hostAddress: '127.0.0.1' },
      ...{ dns: [], dnsSearch: [], dnsOptions: [], hostResolvConf: (await readIfExists('/etc/resolv.conf')) ?? '' },
    };
    if (mode === 'none') return { mode, files: networkFiles(settings) };
    // On the host's network, a name server on a loopback address works.
    if (mode === 'host') return { mode, files: { ...networkFiles(settings), resolvConf: settings.hostResolvConf } };
    if (networking === undefined || mode.startsWith('container:'))
      throw buildError('build-unsupported', { what: `--network ${mode}` });
    const endpoints = [await networking.resolve(toEndpointRequest(mode, {}))];
    const request = { id, name: `build-${hostname}`, hostname, endpoints, ports: [], hasNetAdmin: false, dns: {} };
    const { sandbox, linked } = await networking.create(request);
    await linked;
    await allowUnprivilegedSockets(sandbox.path);
    const files = networkFiles({
      ...settings,
      addresses: sandbox.endpoints.flatMap(({ addresses }) => addresses.map((cidr) => cidr.replace(/\/.*/, ''))),
      hostAddress: networking.hostAddress,
      dns: sandbox.dns.Dns ?? [],
      dnsOptions: sandbox.dns.DnsOptions ?? [],
    });
    return { mode: sandbox.path, files };
  }
}

/** Lets any user bind low ports and ping, as in a container. buildah sets no parameters in a namespace that it has not created. */
async function allowUnprivilegedSockets(namespace: string): Promise<void> {
  const script = 'cd /proc/sys/net/ipv4 && echo 0 > ip_unprivileged_port_start && echo 0 2147483647 > ping_group_range';
  const result = await runCommand('nsenter', [`--net=${namespace}`, 'sh', '-c', script]);
  if (result.code !== 0) throw osError('engine-tool-failed', { tool: 'nsenter', reason: describeExit(result) });
}
