import { chmod, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { networkFiles } from '../../../engine/embedded/index.ts';
import type { ContainerCreate, ContainerEndpoint } from '../../../engine/index.ts';
import { normalPath } from '../../../model/index.ts';
import { readIfExists } from '../../../os/index.ts';

export const RESOLV_CONF = '/etc/resolv.conf';

/**
 * Gives the tasks of a Docker Engine the resolv.conf that they have on the embedded engine. The engine's own file lists only
 * 127.0.0.11, where the node responds only after it has seen the container start, so a program's first query would time out.
 *
 * Each container has its own file, because some entrypoints write to it.
 */
export class ResolverFiles {
  readonly #directory: string;

  /** @param directory It must survive a reboot, as the containers do. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Writes the file of a new container, and returns the request that mounts it. */
  async mount(
    name: string,
    create: ContainerCreate,
    endpoints: readonly ContainerEndpoint[],
  ): Promise<ContainerCreate> {
    const { Dns = [], DnsSearch = [], DnsOptions = [], Mounts = [], Binds = [] } = create.HostConfig ?? {};
    // Only the engine knows the names on a node-local network, which is why such an endpoint has aliases.
    const hasOnlyOverlays = endpoints.length > 0 && endpoints.every(({ aliases }) => aliases === undefined);
    const hasOwnFile = Mounts.some(({ Target = '' }) => normalPath(Target) === RESOLV_CONF);
    if (!hasOnlyOverlays || hasOwnFile || Dns.length === 0) return create;
    const { resolvConf } = networkFiles({
      ...{ hostname: '', domainname: '', addresses: [], extraHosts: [] },
      dns: Dns,
      dnsSearch: DnsSearch,
      dnsOptions: [...DnsOptions, 'ndots:0'],
      hostResolvConf: (await readIfExists(RESOLV_CONF)) ?? '',
    });
    const path = this.#pathOf(name);
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await writeFile(path, resolvConf, { flush: true });
    await chmod(path, 0o644);
    // `Z` gives the file the container's SELinux label.
    const bind = `${path}:${RESOLV_CONF}:${create.HostConfig?.ReadonlyRootfs ? 'ro' : 'rw'},Z`;
    return { ...create, HostConfig: { ...create.HostConfig, Binds: [...Binds, bind] } };
  }

  remove(name: string): Promise<void> {
    return rm(this.#pathOf(name), { force: true });
  }

  /** Removes the files of the containers that are gone, as after `docker container prune`. */
  async keepOnly(names: readonly string[]): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    const kept = new Set(names.map((name) => this.#pathOf(name)));
    for (const file of await readdir(this.#directory)) if (!kept.has(this.#pathOf(file))) await this.remove(file);
  }

  /** The engine reports a name with a leading slash, which does not change the path. */
  #pathOf(name: string): string {
    return join(this.#directory, normalPath(`/${name}`));
  }
}
