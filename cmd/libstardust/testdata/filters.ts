// What the types of both packages take as a filter, and what they refuse. It is compiled and not run.
import type { Filter, Reader } from "stardustdb";

interface Range { $gte?: number; $lt?: Date }
interface View { owner: string; year?: Range | number; $or?: View[] }

export async function accepted<Value, Whole extends Record<string, unknown>>(
  db: Reader, view: View, loose: Record<string, unknown>, named: Filter, wide: unknown, typed: string | string[] | undefined, value: Value, whole: Whole,
) {
  db.find("/", { $or: [{ owner: "ada" }, { readers: { $in: ["ada", "bob"] } }], archived: { $ne: true }, due: { $lt: new Date() } });
  db.find("/", { labels: { $all: ["a"], $nin: ["b"] }, scan: { dpi: { $exists: true } }, pair: [1, 2], album: { $eq: wide }, taken: new Date() } as const);
  db.find("/", { $and: [view, loose], $or: ["a", "b"].map((owner) => ({ owner })) });
  db.find("/", wide ? { owner: "ada" } : { year: wide ? 1 : { $gt: 1 } });
  db.find("/", { title: { $icontains: "gar" } });
  db.find("/", view);
  db.find("/", {});
  db.find("/");
  db.find("/", loose);
  db.find("/", named);
  db.find("/", whole);
  db.find("/", { ...whole, owner: "ada" });
  db.find("/", { a: wide, b: { $gte: wide, $in: wide }, c: typed, d: { $lt: typed, $in: typed } });
  db.find("/", { a: value, b: { $in: [value] }, [String(wide)]: value });
  db.find("/", { a: value, b: { $gte: value } });
  const filter: Filter = view;
  const total: number = await db.count("/", filter);
  const facets: { value: string | number | boolean; count: number }[] = await db.facets("labels", "/", view, { limit: total });
  return facets;
}

export function refused(db: Reader) {
  // @ts-expect-error an unknown operator
  db.find("/", { owner: { $regex: "a" } });
  // @ts-expect-error an unknown operator in a branch
  db.count("/", { $or: [{ year: 1 }, { year: { $gtee: 1 } }] });
  // @ts-expect-error an unknown operator beside the names
  db.facets("labels", "/", { $not: { year: 1 } });
  // @ts-expect-error $nin takes an array
  db.find("/", { owner: { $nin: "ada" } });
  // @ts-expect-error $or takes an array
  db.find("/", { $or: { owner: "ada" } });
  // @ts-expect-error a number is no filter
  db.find("/", 1);
}
