//! The parts of an expression that are the same for all elements of `each`, as the split is in `text.split(",")[index]`. They become
//! operands, so that they are evaluated once for a message.

use cel::IdedExpr;
use cel::common::ast::{EntryExpr, Expr};

use super::path::Path;
use super::syntax;

/// Replaces each largest invariant by the variable of an operand that follows the paths. An expression that needs no element stays whole.
pub(super) fn extract(tree: &mut IdedExpr, paths: &[Path]) -> Vec<IdedExpr> {
    let mut invariants = Vec::new();
    if paths.iter().any(Path::is_of_element) {
        extract_from(tree, paths, &mut invariants);
    }
    invariants
}

fn extract_from(part: &mut IdedExpr, paths: &[Path], invariants: &mut Vec<IdedExpr>) {
    let stays = match &part.expr {
        Expr::Ident(_) | Expr::Literal(_) => true,
        // The interpreter builds the result of a loop in place only from such literals.
        Expr::List(list) => list.elements.len() <= 1,
        _ => false,
    };
    if stays || !is_invariant(part, paths, &mut Vec::new()) {
        return children(part).into_iter().for_each(|child| extract_from(child, paths, invariants));
    }
    let variable = syntax::operand(paths.len() + invariants.len());
    invariants.push(IdedExpr { id: part.id, expr: std::mem::replace(&mut part.expr, variable) });
}

/// `bound` has the variables of the loops within the part. A type counts as varying, since it would leave the interpreter as a text.
fn is_invariant(part: &mut IdedExpr, paths: &[Path], bound: &mut Vec<String>) -> bool {
    let outer = bound.len();
    match &mut part.expr {
        Expr::Ident(name) => {
            return syntax::operand_index(name).map_or(bound.contains(name), |index| !paths[index].is_of_element());
        }
        Expr::Call(call) if call.func_name == "type" => return false,
        Expr::Comprehension(each) => {
            if !is_invariant(&mut each.iter_range, paths, bound) {
                return false;
            }
            bound.extend([&each.accu_var, &each.iter_var].into_iter().chain(&each.iter_var2).cloned());
        }
        _ => {}
    }
    let ranges = usize::from(bound.len() > outer);
    let holds = children(part).into_iter().skip(ranges).all(|child| is_invariant(child, paths, bound));
    bound.truncate(outer);
    holds
}

/// The range of a loop is its first.
fn children(part: &mut IdedExpr) -> Vec<&mut IdedExpr> {
    match &mut part.expr {
        Expr::Call(call) => {
            let has_namespace = syntax::qualified_name(call).is_some();
            call.target.as_deref_mut().filter(|_| !has_namespace).into_iter().chain(&mut call.args).collect()
        }
        Expr::Comprehension(each) => {
            vec![&mut each.iter_range, &mut each.accu_init, &mut each.loop_cond, &mut each.loop_step, &mut each.result]
        }
        Expr::Select(select) => vec![&mut *select.operand],
        Expr::List(list) => list.elements.iter_mut().collect(),
        Expr::Map(map) => Vec::from_iter(map.entries.iter_mut().flat_map(|entry| match &mut entry.expr {
            EntryExpr::MapEntry(entry) => vec![&mut entry.key, &mut entry.value],
            EntryExpr::StructField(field) => vec![&mut field.value],
        })),
        Expr::Ident(_) | Expr::Literal(_) | Expr::Struct(_) | Expr::Unspecified => Vec::new(),
    }
}
