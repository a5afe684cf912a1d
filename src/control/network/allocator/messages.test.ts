import { expect, test } from 'vitest';
import { STACK_LABEL } from '../../../model/index.ts';
import { describeOwner } from './messages.ts';

test("a stack's messages name only its own objects", () => {
  const of = (stack: string) => ({ Name: `${stack}_web`, Labels: { [STACK_LABEL]: stack } });
  expect(describeOwner('service', of('shop'), of('shop'))).toBe('service shop_web');
  expect(describeOwner('service', of('bank'), of('shop'))).toBe('a service outside the stack');
  expect(describeOwner('service', of('bank'), {})).toBe('service bank_web');
});
