import { readFile } from 'node:fs/promises';
import type { ConfigNetwork, ConfigNetworkStore } from '../../../api/docker/engine/index.ts';
import { Semaphore } from '../../../base/index.ts';
import type { NetworkSettings } from '../../../model/index.ts';
import { replaceFile } from '../../../os/index.ts';
import { nodeError } from '../../errors.ts';

/** Stores the config-only networks that users created on this node in a JSON file. */
export class ConfigNetworks implements ConfigNetworkStore {
  readonly #path: string;
  #networks: readonly ConfigNetwork[];
  readonly #mutex = new Semaphore(1);

  private constructor(path: string, networks: readonly ConfigNetwork[]) {
    this.#path = path;
    this.#networks = networks;
  }

  static async open(path: string): Promise<ConfigNetworks> {
    const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return '[]';
      throw error;
    });
    return new ConfigNetworks(path, JSON.parse(text) as readonly ConfigNetwork[]); // Written by `change`.
  }

  get all(): readonly ConfigNetwork[] {
    return this.#networks;
  }

  change(update: (networks: readonly ConfigNetwork[]) => readonly ConfigNetwork[]): Promise<void> {
    return this.#mutex.run(async () => {
      const networks = update(this.#networks);
      await replaceFile(this.#path, JSON.stringify(networks));
      this.#networks = networks;
    });
  }

  /** Returns the settings of the named config-only network. Throws if it does not exist. */
  settingsOf(name: string): NetworkSettings {
    const found = this.#networks.find(({ Spec }) => Spec.Name === name);
    if (found === undefined) throw nodeError('network-config-missing', { name });
    return found.Spec;
  }
}
