import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { messageOf } from '../../base/index.ts';
import { NAMESPACE_DIRECTORY, type Netlink, undefinedIfNotFound } from '../../os/index.ts';
import { networkError } from '../errors.ts';
import { HOST_NAMESPACE } from '../plan/names.ts';

const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$/;

/** Creates and removes named network namespaces that are compatible with `ip netns` and have loopback up. */
export class NetworkNamespaces {
  readonly #netlink: Pick<Netlink, 'apply'>;
  readonly #directory: string;
  /** The namespaces that are being created or removed. Their files exist, but commands cannot use them. */
  readonly #changing = new Set<string>();

  constructor(netlink: Pick<Netlink, 'apply'>, directory = NAMESPACE_DIRECTORY) {
    this.#netlink = netlink;
    this.#directory = directory;
  }

  /** Returns the path of a namespace, whether or not it exists. */
  path(name: string): string {
    if (!NAME.test(name)) throw networkError('network-namespace-name-invalid', { name });
    return `${this.#directory}/${name}`;
  }

  /** Creates a namespace and returns its path. An existing namespace, for example from before a crash, is reused. */
  async create(name: string): Promise<string> {
    const path = this.path(name);
    await this.#change('add', name);
    return path;
  }

  /** Lists all usable named namespaces on the host, including those that Ruche did not create. */
  async list(): Promise<readonly string[]> {
    const names = (await readdir(this.#directory).catch(undefinedIfNotFound)) ?? [];
    return names.filter((name) => !this.#changing.has(name));
  }

  /** Whether `list` would include the namespace. */
  has(name: string): boolean {
    return !this.#changing.has(name) && existsSync(this.path(name));
  }

  /** Removes a namespace if it exists. Processes inside keep it alive until they exit. */
  async remove(name: string): Promise<void> {
    if (existsSync(this.path(name))) await this.#change('delete', name);
  }

  async #change(action: 'add' | 'delete', name: string): Promise<void> {
    this.#changing.add(name);
    try {
      await this.#netlink.apply(HOST_NAMESPACE, [{ object: 'namespace', action, name, hasLoopback: true }]);
    } catch (cause) {
      throw networkError('network-namespace-failed', { name, reason: messageOf(cause), cause });
    } finally {
      this.#changing.delete(name);
    }
  }
}
