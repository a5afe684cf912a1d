/** Finds the names of a service, and the settings in which it can name another one. */
import { type ServiceSpec, taskNetworks } from '../../../../model/index.ts';
import { nameOfSpec } from './lookup.ts';

/** Returns the command, the variables and the health check of a service as one text. */
export function settingsOf(spec: ServiceSpec): string {
  const { Command = [], Args = [], Env = [], Healthcheck } = spec.TaskTemplate?.ContainerSpec ?? {};
  return [...Command, ...Args, ...Env, ...(Healthcheck?.Test ?? [])].join(' ');
}

/** Returns the words in the settings of a service that could be host names. */
export function wordsOf(spec: ServiceSpec): string[] {
  return settingsOf(spec).split(/[^\w.-]+/);
}

/** Returns the names under which other services reach a service. */
export function dnsNamesOf(spec: ServiceSpec): string[] {
  return [nameOfSpec(spec), ...taskNetworks(spec).flatMap(({ Aliases = [] }) => Aliases)];
}
