//! Replaces the remote files of the runs by pages (`runs/manifest_page.rs`), and the pages by their members again.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::definition::IndexId;
use super::merge::RunningMerge;
use super::table::TableData;
use super::{Store, Table};
use crate::base::error::Result;
use crate::runs::file::File;
use crate::runs::manifest_page::{IndexName, NewPage, choose_pages};
use crate::runs::page_waits::{Waits, run_with};
use crate::runs::tree::Run;

/// Consecutive files of a run that should become one page.
pub struct PagePlan {
    table: Arc<TableData>,
    index: IndexId,
    replaced: Vec<Arc<File>>,
}

/// A running merge needs the boundaries of the files whose result it has not published.
fn is_settled(running: &[RunningMerge], run: &Run, file: &File) -> bool {
    running.iter().all(|it| it.merge.has_passed(run, file))
}

impl Store {
    fn list_tables(&self) -> Vec<Arc<Table>> {
        self.tables.lock().unwrap().values().cloned().collect()
    }

    /// Returns the pages that are due, without any I/O.
    pub fn plan_pages(&self) -> Vec<PagePlan> {
        let (running, mut plans) = (self.merges.lock().unwrap(), Vec::new());
        for table in self.list_tables() {
            for (&index, tree) in &table.data.trees.get().by_id {
                for run in &tree.runs {
                    let count = |file: &Arc<File>| {
                        let is_movable = !file.is_local() && is_settled(&running, run, file);
                        is_movable.then(|| file.get_summary().map_or(1, |summary| summary.count as usize))
                    };
                    for range in choose_pages(&Vec::from_iter(run.files.iter().map(count))) {
                        plans.push(PagePlan { table: table.data.clone(), index, replaced: run.files[range].to_vec() });
                    }
                }
            }
        }
        plans
    }

    pub fn write_page(&self, plan: &PagePlan) -> Result<Option<NewPage>> {
        run_with(Waits::ForOneFetch, || NewPage::write(&self.file, &plan.replaced)).0
    }

    /// Puts an uploaded page in the place of its files, unless a merge has taken those meanwhile.
    pub fn add_page(&self, plan: &PagePlan, page: &NewPage, index: IndexName) -> Result<()> {
        let page = run_with(Waits::ForOneFetch, || page.open(index)).0?;
        let running = self.merges.lock().unwrap();
        plan.table.trees.change(|trees| {
            for run in trees.by_id.get_mut(&plan.index).into_iter().flat_map(|tree| &mut tree.runs) {
                if is_settled(&running, run, &page) {
                    Run::replace_files(run, &plan.replaced, std::slice::from_ref(&page));
                }
            }
        });
        self.merge_steps.fetch_add(1, Relaxed);
        Ok(())
    }

    /// Replaces all pages of the current trees, so that their members can be downloaded. Returns whether there were any.
    pub fn expand_pages(&self) -> Result<bool> {
        let mut has_pages = false;
        for table in self.list_tables() {
            for (index, tree) in table.data.trees.copy().by_id {
                for page in tree.runs.iter().flat_map(|run| &run.files).filter(|it| it.get_summary().is_some()) {
                    let members = run_with(Waits::ForOneFetch, || page.expand()).0?;
                    let _merging = self.merges.lock().unwrap();
                    table.data.trees.change(|trees| {
                        trees.by_id.get_mut(&index).into_iter().for_each(|tree| tree.expand_page(page, &members));
                    });
                    has_pages = true;
                }
            }
        }
        Ok(has_pages)
    }
}
