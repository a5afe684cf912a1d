/** Makes the managers' log follow the roles that nodes should have: who joins it, who leaves it, and when neither may be. */
export { concernsMembers, type LogMembers, type MemberChange, type MemberPlan, planMembers } from './plan.ts';
export { demotion, demotionConditions } from './demotion.ts';
export { nodeRemoval } from './removal.ts';
