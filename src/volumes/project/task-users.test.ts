import { expect, test, vi } from 'vitest';
import type { Engine } from '../../engine/index.ts';
import { TASK_ID_LABEL } from '../../model/index.ts';
import type { VolumeEngine } from '../host/volume-engine.ts';
import { TaskUsers } from './task-users.ts';

test("the container for a lookup inherits the value of none of its image's labels", async () => {
  const labels = { [TASK_ID_LABEL]: 'victim', 'traefik.enable': 'true' };
  const createContainer = vi.fn<Engine['createContainer']>().mockRejectedValue(new Error('marker'));
  const findImage = async () => ({ id: 'image', user: 'app', labels });
  const engine = { findImage, createContainer, inspectContainer: async () => undefined } as unknown as Engine;
  const lookup = new TaskUsers(engine, {} as VolumeEngine).resolve('app', undefined, new AbortController().signal);
  await expect(lookup).rejects.toThrow('marker');
  expect(createContainer.mock.calls[0]?.[1].Labels).toMatchObject({ [TASK_ID_LABEL]: '', 'traefik.enable': '' });
});
