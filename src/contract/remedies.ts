import * as Type from 'typebox';
import { remedySchema } from '../model/index.ts';
import { list } from './fields.ts';

export const remediesSchema = Type.Optional(
  list(
    remedySchema,
    'What a user can do about the problem, best first. Clients must ignore kinds that they do not know.',
  ),
);
