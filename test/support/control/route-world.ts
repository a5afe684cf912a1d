import { expect } from 'vitest';
import { allRecords } from '../../../src/manager/dispatcher/endpoints/records.ts';
import { checkedPortOf, type ServiceSpec } from '../../../src/model/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import { StackWorld, service } from './stack-world.ts';

/**
 * Returns a service of the stack `shop` that updates start-first.
 *
 * @param routes Each has the form `HOST/PATH:PORT`. The default port is 80.
 */
export function routed(
  key: string,
  image: string,
  routes: readonly string[],
  options: Parameters<typeof service>[2] = {},
) {
  const Labels: Record<string, string> = { ...options.Labels };
  for (const [index, text] of routes.entries()) {
    const [, host = '', path = '', port = '80'] = /^([^/]+)([^:]+)(?::(\d+))?$/.exec(text) ?? [];
    for (const [name, value] of Object.entries({ host, path, port, tls: 'off' }))
      Labels[`ruche.http.r${index}.${name}`] = value;
  }
  const UpdateConfig: ServiceSpec['UpdateConfig'] = { Order: 'start-first', Parallelism: 1 };
  return service(key, image, { UpdateConfig, ...options, Labels });
}

/** A cluster with visitors, whose requests follow the records that a proxy would get. `only:PORT` listens on that port only. */
export class RouteWorld extends StackWorld {
  /** The responses for each watched URL after every commit, without consecutive repeats. */
  #seen: Map<string, string[]> | undefined;

  constructor(seed?: number) {
    super(seed);
    this.createNetwork({ Name: 'ingress', Ingress: true });
    for (const port of [80, 81]) this.agents.setBehavior(`only:${port}`, { ports: [port] });
  }

  /** Starts to request some URLs, such as `a.test/api`, instead of the earlier ones. */
  watch(...urls: string[]): void {
    this.#seen = new Map(urls.map((url) => [url, [this.get(url)]]));
  }

  responses(url: string): readonly string[] {
    return this.#seen?.get(url) ?? [];
  }

  /**
   * Returns `404`, `503` if any request can fail, `waits` if the proxy holds requests for a new task, or the service and the
   * images that respond, as in `web app:1+app:2`.
   */
  get(url: string, records = [...allRecords(this.view)]): string {
    const [host = '', ...segments] = url.split('/');
    const routes = records.flatMap((each) =>
      each.Kind === 'service' ? (each.Routes ?? []).map((route) => ({ ...route, owner: each })) : [],
    );
    const name = routes.some(({ Hosts }) => Hosts.includes(host)) ? host : host.replace(/^\w+/, '*');
    const [route, second] = routes
      .filter(({ Hosts, Path }) => Hosts.includes(name) && `/${segments.join('/')}`.startsWith(Path))
      .sort((a, b) => b.Path.length - a.Path.length);
    if (route === undefined) return '404';
    expect(second?.Path, `two services serve ${url}`).not.toBe(route.Path);
    const images = records.flatMap((record) => {
      if (record.Kind !== 'task' || record.ServiceID !== route.owner.ID || !record.IsServing) return [];
      const target = record.Http?.Targets.find(({ Name }) => Name === route.Name);
      const task = this.view.get('task', record.ID);
      if (target === undefined || task === undefined) return [];
      const template = this.view.template(task.ServiceID, task.Internal.SpecVersion);
      return [this.agents.listensOn(task, checkedPortOf(target)) ? template?.Spec.ContainerSpec?.Image : undefined];
    });
    if (images.length === 0 && route.owner.AwaitsReplacement && route.WaitMs !== 0) return 'waits';
    if (images.length === 0 || images.includes(undefined)) return '503';
    return `${route.owner.Names[0]?.replace('shop_', '')} ${[...new Set(images)].sort().join('+')}`;
  }

  override apply(transactions: readonly Transaction[]): void {
    super.apply(transactions);
    // The constructors of the base classes call this method before the fields exist.
    if (!(#seen in this) || this.#seen === undefined) return;
    const records = [...allRecords(this.view)];
    for (const [url, responses] of this.#seen) {
      const response = this.get(url, records);
      if (response !== responses.at(-1)) responses.push(response);
    }
  }
}
