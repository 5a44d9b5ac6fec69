// Records which operations of an OpenAPI document a client has driven.

export interface OpenAPI {
  paths: Record<string, Record<string, { operationId: string }>>;
}

/** Returns a fetch, and the IDs of the operations that have not yet succeeded through it. */
export function cover(document: OpenAPI): { fetch: typeof fetch; missing: Set<string> } {
  const operations = Object.entries(document.paths).flatMap(([template, methods]) => {
    const path = template.replace('{path}', '.*').replace(/{\w+}/g, '[^/]+');
    return Object.entries(methods).map(([method, { operationId }]) => ({ operationId, route: new RegExp(`^${method.toUpperCase()} ${path}$`) }));
  });
  const missing = new Set(operations.map(({ operationId }) => operationId));
  return {
    missing,
    async fetch(input, init) {
      const request = new Request(input, init), line = `${request.method} ${new URL(request.url).pathname}`;
      const operation = operations.find(({ route }) => route.test(line));
      if (!operation) throw new Error(`the document has no operation for ${line}`);
      const answer = await fetch(request);
      if (answer.ok) missing.delete(operation.operationId);
      return answer;
    },
  };
}
