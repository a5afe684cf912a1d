import { onTestFinished } from 'vitest';
import { type LabelRule, LEVEL_0_8, labelRegistry } from '../../src/model/index.ts';
import { booleanType } from '../../src/model/labels/value-types.ts';

/** Adds a label to the registry until the current test ends. By default, it is a boolean service label that needs the newest feature level. */
export function registerLabel(name: string, rule: Partial<LabelRule> = {}): void {
  const rules: Record<string, LabelRule> = labelRegistry;
  rules[name] = { scope: 'service', type: booleanType, level: LEVEL_0_8, privilege: 'none', description: '', ...rule };
  onTestFinished(() => {
    delete rules[name];
  });
}
