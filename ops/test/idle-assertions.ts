/** Finds assertions that cannot fail, or that any error satisfies. */
import { type CallExpression, type Expression, parseSync } from '@swc/core';

function matchesAnything(pattern: Expression | undefined): boolean {
  if (pattern?.type === 'ArrayExpression')
    return pattern.elements.length === 0 || pattern.elements.some((one) => matchesAnything(one?.expression));
  if (pattern?.type !== 'ObjectExpression') return false;
  return (
    pattern.properties.length === 0 ||
    pattern.properties.some((one) => one.type === 'KeyValueProperty' && matchesAnything(one.value))
  );
}

function faultOf({ callee, arguments: given }: CallExpression): string | undefined {
  if (callee.type !== 'MemberExpression') return undefined;
  const name = [callee.object, callee.property].map((one) => ('value' in one ? one.value : '')).join('.');
  const expected = given[1]?.expression;
  if (/^t\.(match|has|hasStrict|rejects|throws)$/.test(name) && matchesAnything(expected))
    return `${name} has [] or {} in its pattern, which matches anything; use exactly([]) or t.strictSame`;
  if (
    /^t\.(rejects|throws)$/.test(name) &&
    (expected === undefined || /^(String|Template)Literal$/.test(expected.type))
  )
    return `${name} accepts any error; give it a pattern`;
  return undefined;
}

export function idleAssertions(path: string, text: string): readonly string[] {
  // Spans count bytes from the module's first token, so the text begins with one.
  const source = Buffer.from(`;${text}`);
  const tree = parseSync(source.toString(), { syntax: 'typescript' });
  const found: string[] = [];
  function visit(node: unknown): void {
    if (typeof node !== 'object' || node === null) return;
    const call = node as CallExpression;
    const fault = call.type === 'CallExpression' && faultOf(call);
    if (fault) {
      const line = source.toString('utf8', 0, call.span.start - tree.span.start).split('\n').length;
      found.push(`${path}:${line}: ${fault}`);
    }
    Object.values(node).forEach(visit);
  }
  visit(tree);
  return found;
}
