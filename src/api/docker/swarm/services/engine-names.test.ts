import { expect, onTestFinished, test } from 'vitest';
import { stackService, startAccessApi } from '../../../../../test/support/access.ts';
import { put } from '../../../../../test/support/store/fixtures.ts';

test('the Docker API refuses a name that a Docker Engine would confuse, unless the service has it already', async () => {
  const api = await startAccessApi();
  onTestFinished(() => api.stop());
  const useEngine = (EngineVersion: string) =>
    api.swarm.manager()?.update((view) => {
      const nodes = Array.from(view.list('node'), (node) => ({
        ...node,
        Description: { ...node.Description, Engine: { EngineVersion } },
      }));
      return { preconditions: [], changes: nodes.map((node) => put('node', node)) };
    }, new AbortController().signal);
  const onLan = (name: string, alias: string) =>
    stackService(name, {}, { Networks: [{ Target: 'lan', Aliases: [alias] }] });
  const create = (spec: object) => api.root('POST', '/services/create', spec);
  async function update(spec: { Name: string; Mode?: object }) {
    const { Version } = await api.root('GET', `/services/${spec.Name}`);
    await api.root('POST', `/services/${spec.Name}/update?version=${Version.Index}`, spec);
  }
  await useEngine('26.1.5');
  await api.root('POST', '/networks/create', { Name: 'lan', Driver: 'bridge', Scope: 'swarm' });
  for (const key of ['web', 'api']) await create(onLan(`prod_${key}`, key));

  const message = 'would resolve api to this service';
  await expect(create(onLan('stage_api', 'api'))).rejects.toThrow(message);
  await create(onLan('stage_api', 'stage-api'));
  await expect(update(onLan('stage_api', 'api'))).rejects.toThrow(message);

  await useEngine('28.0.0+ruche.0.7.0');
  await update(onLan('stage_api', 'api'));
  await useEngine('26.1.5');
  await update({ ...onLan('stage_api', 'api'), Mode: { Replicated: { Replicas: 2 } } });
  expect((await api.root('GET', '/services/stage_api')).Spec.Mode.Replicated.Replicas).toBe(2);
});
