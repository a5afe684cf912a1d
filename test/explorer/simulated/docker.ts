/** Sends the requests that the docker CLI sends for the explorer's commands. The real program cannot run on virtual time. */
import { parseArgs } from 'node:util';
import { fetchApi } from '../../../src/client/index.ts';
import { type Service, type ServiceSpec, STACK_LABEL } from '../../../src/model/index.ts';

export const SOCKET = '/simulated';

const OPTIONS = {
  detach: { type: 'boolean' },
  'no-resolve-image': { type: 'boolean' },
  'env-add': { type: 'string' },
  'label-rm': { type: 'string' },
  'publish-add': { type: 'string' },
} as const;

type Flags = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values'];

/** Returns what the command prints. */
export async function runDocker(line: string): Promise<string> {
  const { positionals, values } = parseArgs({ args: line.split(' '), options: OPTIONS, allowPositionals: true });
  const [, kind, verb, name = ''] = positionals;
  if (kind === 'stack') return await removeStack(name);
  if (verb === 'rm') return await remove('services', name);
  const service = await fetchApi<Service>(SOCKET, `/services/${name}`);

  const rollback = verb === 'rollback' ? '&rollback=previous' : '';
  const path = `/services/${service.ID}/update?version=${service.Version.Index}${rollback}`;
  const { Warnings } = await fetchApi<{ Warnings?: string[] }>(SOCKET, path, { body: changed(service.Spec, values) });
  return [...(Warnings ?? []), name].join('\n');
}

function changed(spec: ServiceSpec, flags: Flags): ServiceSpec {
  const { TaskTemplate: { ContainerSpec = {}, ...task } = {}, EndpointSpec = {} } = spec;
  const [variable, label, port] = [flags['env-add'], flags['label-rm'], flags['publish-add']];
  const others = ContainerSpec.Env?.filter((entry) => entry.split('=')[0] !== variable?.split('=')[0]) ?? [];
  const [PublishedPort = 0, TargetPort = 0] = port?.split(':').map(Number) ?? [];
  const otherPorts = EndpointSpec.Ports?.filter((each) => each.PublishedPort !== PublishedPort) ?? [];
  const added = { Protocol: 'tcp', PublishedPort, TargetPort, PublishMode: 'ingress' } as const;
  return {
    ...spec,
    Labels: Object.fromEntries(Object.entries(spec.Labels ?? {}).filter(([key]) => key !== label)),
    TaskTemplate: { ...task, ContainerSpec: { ...ContainerSpec, ...(variable && { Env: [...others, variable] }) } },
    ...(port && { EndpointSpec: { ...EndpointSpec, Ports: [...otherPorts, added] } }),
  };
}

async function remove(collection: string, name: string): Promise<string> {
  await fetchApi(SOCKET, `/${collection}/${name}`, { method: 'DELETE' });
  return name;
}

async function removeStack(name: string): Promise<string> {
  const query = new URLSearchParams({ filters: JSON.stringify({ label: [`${STACK_LABEL}=${name}`] }) });
  const lists = await Array.fromAsync(['services', 'secrets', 'configs', 'networks'], async (collection) => {
    const objects = await fetchApi<Array<{ ID?: string; Id?: string }>>(SOCKET, `/${collection}?${query}`);
    return objects.map(({ ID, Id }) => ({ collection, id: ID ?? Id ?? '' }));
  });
  // The docker CLI continues after an error, and fails at the end.
  const results = await Array.fromAsync(lists.flat(), ({ collection, id }) =>
    remove(collection, id).catch((error: Error) => error),
  );
  const errors = results.filter((result) => result instanceof Error).map(({ message }) => message);
  if (errors.length > 0) throw new Error(`Started to remove the stack, but: ${errors.join('\n')}`);
  return results.join('\n');
}
